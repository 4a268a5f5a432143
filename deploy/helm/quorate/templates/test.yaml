{{- $pod := dict "root" . "role" "hooks" "component" "helm_hook" "resources" (dict "requests" (dict "cpu" "10m" "memory" "64Mi"))
  "imageTag" ((.Values.hooks | default dict).imageTag | default .Values.controller.imageTag) "env" (include "quorate.commandEnv" . | fromJsonArray) }}
{{- include "quorate.mountClusterKey" (dict "pod" $pod) }}
{{- $secure := include "quorate.secure" . }}
{{- if $secure }}
{{- include "quorate.mountAdmin" $pod }}
{{- /* Not every issuer provides ca.crt. */}}
{{- include "quorate.mountSecret" (dict "pod" $pod "name" "ca" "path" "/etc/quorate-ca" "secret" (include "quorate.tlsSecret" .) "keys" (list "ca.crt") "optional" true) }}
{{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "config" "emptyDir" (dict "medium" "Memory"))) }}
{{- $_ := set $pod "mounts" (append $pod.mounts (dict "name" "config" "mountPath" "/etc/quorate")) }}
{{- end }}
{{- $keys := .Values.broker.config | default dict }}
{{- $acl := has "true" (toStrings (list $keys.authenticationEnabled $keys.aclEnable (.Values.proxy.config | default dict).authenticationEnabled)) }}
{{- $port := int (include "quorate.grpcPort" .) }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  {{- $_ := set $pod "annotations" (dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation") }}
  {{- include "quorate.podMetadata" $pod | nindent 2 }}
spec:
  restartPolicy: Never
  {{- include "quorate.podSpec" $pod | nindent 2 }}
  containers:
    - name: test
      {{- include "quorate.container" $pod | nindent 6 }}
      command:
        - sh
        - -ec
        - |
          quorate cluster health
          {{- if $secure }}
          export QUORATE_ACCESS_KEY="$(cat /etc/quorate-admin/username)" QUORATE_SECRET_KEY="$(cat /etc/quorate-admin/password)"
          export QUORATE_TLS_CONFIG=/etc/quorate/tls.properties
          if [ -s /etc/quorate-ca/ca.crt ]; then
            printf 'tls.test.mode.enable=false\ntls.client.authServer=true\ntls.client.trustCertPath=/etc/quorate-ca/ca.crt\n'
          else
            echo tls.client.authServer=false
          fi >$QUORATE_TLS_CONFIG
          {{- end }}
          {{- /* With ACL that was set up by hand, the chart knows no user for the proxies. */}}
          quorate try {{- if and .Values.proxy.replicas $port (or $secure (not $acl)) }} --grpc {{ include "quorate.domain" (dict "root" . "component" "proxy") }}:{{ $port }}{{ end }}
