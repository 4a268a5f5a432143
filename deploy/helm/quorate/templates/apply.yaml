{{- /* With --reuse-values, values that an earlier chart lacks are absent. */}}
{{- $apply := .Values.apply | default dict }}
{{- with $apply.resources }}
{{- $name := printf "%s-apply" $.Release.Name }}
{{- $self := dict "root" $ "role" "hooks" "component" "helm_hook" "resources" (dict "requests" (dict "cpu" "10m" "memory" "32Mi")) }}
{{- $_ := set $self "env" (include "quorate.commandEnv" $ | fromJsonArray) }}
{{- $_ := set $self "imageTag" (($.Values.hooks | default dict).imageTag | default $.Values.controller.imageTag) }}
{{- $_ := set $self "volumes" (list (dict "name" "resources" "configMap" (dict "name" $name))) }}
{{- $_ := set $self "mounts" (list (dict "name" "resources" "mountPath" "/etc/quorate-resources" "readOnly" true)) }}
{{- include "quorate.mountClusterKey" (dict "pod" $self) }}
{{- with $apply.passwordsSecret }}
{{- include "quorate.mountSecret" (dict "pod" $self "name" "passwords" "path" "/etc/quorate-passwords" "secret" .) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $self | nindent 4 }}
data:
  resources.yaml: {{ kindIs "string" . | ternary . (toYaml .) | quote }}
---
# The weight runs it after the Job that replaces the pods.
{{ include "quorate.hookJob" (merge (dict "job" "apply" "events" "post-install,post-upgrade,post-rollback" "weight" 1) $self) }}
      containers:
        - name: apply
          {{- include "quorate.container" $self | nindent 10 }}
          command:
            - sh
            - -c
            # Exit code 1 means that a replica group was missed, as during a failover, or before the pods run if hooks are not ordered.
            - |
              attempts=0
              until quorate cluster apply "$@"; do
                code=$?
                attempts=$((attempts + 1))
                [ $code = 1 ] && [ $attempts -lt 30 ] || exit $code
                sleep 5
              done
            - sh
            - /etc/quorate-resources/resources.yaml
            - --cluster={{ $.Values.clusterName }}
            {{- if $apply.confirm }}
            - --yes
            {{- end }}
{{- end }}
