{{- include "quorate.checkClusterKey" . }}
{{- if not .Values.clusterAuth.existingSecret }}
{{- $name := include "quorate.secret" . }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" (dict "root" . "component" "cluster-key") | nindent 4 }}
  annotations:
    # The volumes outlive the release, and the users stored on them are encrypted with this key.
    helm.sh/resource-policy: keep
data:
  cluster.key: {{ include "quorate.generated" (dict "root" . "secret" $name "key" "cluster.key") | quote }}
{{- end }}
