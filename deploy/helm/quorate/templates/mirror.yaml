{{- /* With --reuse-values, values that an earlier chart lacks are absent. */}}
{{- $mirror := .Values.mirror | default dict }}
{{- if $mirror.from }}
{{- $self := dict "root" . "component" "mirror" }}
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
        - name: mirror
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: {{ concat $command ($mirror.args | default list) | toJson }}
          resources: {{ $mirror.resources | default dict | toJson }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: secret, mountPath: /etc/quorate-secret, readOnly: true }
            {{- if $mirror.sourceSecret }}
            - { name: source, mountPath: /etc/quorate-source, readOnly: true }
            {{- end }}
      volumes:
        - name: secret
          secret: { secretName: {{ include "quorate.secret" . | quote }}, defaultMode: 0440 }
        {{- with $mirror.sourceSecret }}
        - name: source
          secret: { secretName: {{ quote . }}, defaultMode: 0440 }
        {{- end }}
{{- end }}
