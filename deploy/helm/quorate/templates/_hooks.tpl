{{- define "quorate.hookDeletion" -}}
before-hook-creation,hook-succeeded
{{- end }}

{{/* A hook's Job, up to its containers. Takes job (the end of its name), events, optionally weight, and what quorate.podSpec takes. */}}
{{- define "quorate.hookJob" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .root.Release.Name }}-{{ .job }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ .events }}
    {{- with .weight }}
    helm.sh/hook-weight: {{ quote . }}
    {{- end }}
    helm.sh/hook-delete-policy: {{ include "quorate.hookDeletion" . }}
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # A drain may evict the Job's pod. The next one continues, because the commands keep no state.
  podFailurePolicy:
    rules:
      - { action: Ignore, onPodConditions: [{ type: DisruptionTarget, status: "True" }] }
  # A failed Job stays for a day, for its log.
  ttlSecondsAfterFinished: 86400
  template:
    metadata: {{- include "quorate.podMetadata" . | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- include "quorate.podSpec" (set . "apiAccess" true) | nindent 6 }}
{{- end }}

{{/* The command of a hook, as JSON. Takes the list of its arguments. */}}
{{- define "quorate.hookCommand" -}}
{{- $script := list
  "quorate helm-hook >/dev/null 2>&1 || { echo 'this image is older than the chart: set hooks.imageTag to the tag of a current image'; exit 1; }"
  "exec quorate helm-hook \"$@\""
}}
{{- concat (list "sh" "-ec" (join "\n" $script) "sh") . | toJson }}
{{- end }}
