{{- /* With --reuse-values, values that an earlier chart lacks are absent. */}}
{{- $console := .Values.console | default dict }}
{{- if $console.enabled }}
{{- $self := dict "root" . "role" "console" "component" "console" }}
{{- include "quorate.mountClusterKey" (dict "pod" $self) }}
{{- $name := printf "%s-console" .Release.Name }}
{{- if has "console" .Values.broker.groups }}
{{- fail "console.enabled: a replica group named console has the same Service name; run the console outside this chart" }}
{{- end }}
{{- $command := list "quorate" "console" "--host" "0.0.0.0" "--namesrv" (include "quorate.namesrvAddr" .) "--cluster-key-file" (include "quorate.keyFile" .) }}
{{- range list $name (printf "%s.%s" $name .Release.Namespace) (printf "%s.%s.svc" $name .Release.Namespace) (include "quorate.domain" $self) }}
{{- $command = concat $command (list "--allow-host" .) }}
{{- end }}
{{- if $console.passwordSecret }}
{{- include "quorate.mountSecret" (dict "pod" $self "name" "passwords" "path" "/etc/quorate-console" "secret" $console.passwordSecret) }}
{{- $command = concat $command (list "--password-file" "/etc/quorate-console/console.passwd") }}
{{- else if not (has "true" (toStrings (list (include "quorate.secure" .) .Values.broker.config.authenticationEnabled .Values.broker.config.aclEnable))) }}
{{- fail "console.enabled needs a login: set console.passwordSecret to a Secret with an entry console.passwd from `quorate console passwd`, or set secure.enabled=true" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $self | nindent 4 }}
spec:
  selector: {{- include "quorate.labels" $self | nindent 4 }}
  ports:
    - { name: http, port: 8082 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $self | nindent 4 }}
spec:
  # Login sessions are kept in memory.
  replicas: 1
  selector:
    matchLabels: {{- include "quorate.labels" $self | nindent 6 }}
  template:
    metadata: {{- include "quorate.podMetadata" $self | nindent 6 }}
    spec:
      {{- include "quorate.podSpec" $self | nindent 6 }}
      containers:
        - name: console
          {{- include "quorate.container" $self | nindent 10 }}
          command: {{ concat $command ($console.args | default list) | toJson }}
          ports:
            - { name: http, containerPort: 8082 }
          {{- include "quorate.probes" (merge (dict "probes" (dict "readinessProbe" (dict "tcpSocket" (dict "port" "http")))) $self) | trim | nindent 10 }}
{{- end }}
