{{- /* With --reuse-values, values that an earlier chart lacks are absent. */}}
{{- $console := .Values.console | default dict }}
{{- if $console.enabled }}
{{- $self := dict "root" . "component" "console" }}
{{- $name := printf "%s-console" .Release.Name }}
{{- if has "console" .Values.broker.groups }}
{{- fail "console.enabled: a replica group named console has the same Service name; run the console outside this chart" }}
{{- end }}
{{- $command := list "quorate" "console" "--host" "0.0.0.0" "--namesrv" (include "quorate.namesrvAddr" .) "--cluster-key-file" (include "quorate.keyFile" .) }}
{{- if $console.passwordSecret }}
{{- $command = concat $command (list "--password-file" "/etc/quorate-console/console.passwd") }}
{{- else if not (has "true" (toStrings (list .Values.broker.config.authenticationEnabled .Values.broker.config.aclEnable))) }}
{{- fail "console.enabled needs a login: set console.passwordSecret to a Secret with an entry console.passwd from `quorate console passwd`, or enable ACL" }}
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
    metadata:
      labels: {{- include "quorate.labels" $self | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 3000
        runAsGroup: 3000
        fsGroup: 3000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: console
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: {{ concat $command ($console.args | default list) | toJson }}
          ports:
            - { name: http, containerPort: 8082 }
          readinessProbe:
            tcpSocket: { port: http }
          resources: {{ $console.resources | default dict | toJson }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: secret, mountPath: /etc/quorate-secret, readOnly: true }
            {{- if $console.passwordSecret }}
            - { name: passwords, mountPath: /etc/quorate-console, readOnly: true }
            {{- end }}
      volumes:
        - name: secret
          secret: { secretName: {{ include "quorate.secret" . | quote }}, defaultMode: 0440 }
        {{- with $console.passwordSecret }}
        - name: passwords
          secret: { secretName: {{ quote . }}, defaultMode: 0440 }
        {{- end }}
{{- end }}
