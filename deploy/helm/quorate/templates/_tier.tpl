{{/* The broker's keys for broker.tier, as YAML. Takes that value. */}}
{{- define "quorate.tierConfig" -}}
{{- if and (hasPrefix "file:" (.url | default "")) (not .existingClaim) }}
{{- fail "a file:// broker.tier.url needs broker.tier.existingClaim: a ReadWriteMany volume that all brokers share" }}
{{- end }}
{{- if and .existingClaim (not (hasPrefix "file:///" (.url | default ""))) }}
{{- fail "broker.tier.existingClaim needs broker.tier.url=file:///DIR, the directory at which it is mounted" }}
{{- end }}
{{- range $key, $value := dict "tieredStoreUrl" .url "objectStoreEndpoint" .endpoint "objectStoreRegion" .region "objectStorePathStyle" .pathStyle }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}
