apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}.installed
  labels: {{- include "quorate.labels" (dict "root" . "component" "installed") | nindent 4 }}
  annotations:
    # The volumes outlive the release, and the next installation onto them must agree with these values.
    helm.sh/resource-policy: keep
data:
  clusterName: {{ include "quorate.raftGroup" . | quote }}
  clusterKeySecret: {{ include "quorate.secret" . | quote }}
  secure: {{ include "quorate.secure" . | quote }}
