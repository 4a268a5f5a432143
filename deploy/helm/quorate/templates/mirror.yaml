{{- /* With --reuse-values, values that an earlier chart lacks are absent. */}}
{{- $mirror := .Values.mirror | default dict }}
{{- if $mirror.from }}
{{- $self := dict "root" . "role" "mirror" "component" "mirror" }}
{{- include "quorate.mountClusterKey" (dict "pod" $self) }}
{{- with $mirror.sourceSecret }}
{{- include "quorate.mountSecret" (dict "pod" $self "name" "source" "path" "/etc/quorate-source" "secret" .) }}
{{- end }}
{{- $command := list "quorate" "mirror" "run" "--from" $mirror.from "--to" (include "quorate.namesrvAddr" .) "--cluster-key-file" (include "quorate.keyFile" .) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-mirror
  labels: {{- include "quorate.labels" $self | nindent 4 }}
spec:
  # A second mirror during a rolling update copies nothing twice.
  replicas: 1
  selector:
    matchLabels: {{- include "quorate.labels" $self | nindent 6 }}
  template:
    metadata: {{- include "quorate.podMetadata" $self | nindent 6 }}
    spec:
      {{- include "quorate.podSpec" $self | nindent 6 }}
      containers:
        - name: mirror
          {{- include "quorate.container" $self | nindent 10 }}
          command: {{ concat $command ($mirror.args | default list) | toJson }}
{{- end }}
