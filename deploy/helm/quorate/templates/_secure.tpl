{{/* "true" or "". Takes the root. Most templates ask, so the first call stores the result for this rendering. */}}
{{- define "quorate.secure" -}}
{{- if not (hasKey .Values "decided secure") }}
{{- $_ := set .Values "secure" (.Values.secure | default dict) }}
{{- $choice := dig "enabled" "auto" .Values.secure | toString }}
{{- if eq $choice "auto" }}
{{- $choice = include "quorate.secureByDefault" . }}
{{- end }}
{{- $_ := set .Values "decided secure" (ternary "true" "" (eq $choice "true")) }}
{{- end }}
{{- get .Values "decided secure" }}
{{- end }}

{{- define "quorate.anyHost" -}}
0.0.0.0/0,::/0
{{- end }}

{{/* The names of the Secrets with the server certificate and with the superuser. They take the root. */}}
{{- define "quorate.tlsSecret" -}}
{{ .Values.secure.tlsSecret | default (printf "%s-tls" .Release.Name) }}
{{- end }}

{{- define "quorate.adminSecret" -}}
{{ .Values.secure.adminSecret | default (printf "%s-admin" .Release.Name) }}
{{- end }}

{{/* A role's keys for cluster links, TLS and ACL, as YAML. They are those of `quorate config generate`. */}}
{{- define "quorate.secureConfig" -}}
clusterKeyFile: {{ include "quorate.keyFile" . }}
{{- with include "quorate.metricsFrom" .root }}
allowMetricsFrom: {{ quote . }}
{{- end }}
{{- if not (include "quorate.secure" .root) }}
allowAnonymousFrom: {{ include "quorate.anyHost" . | quote }}
{{- else }}
{{- /* The image would admit the pod's subnet. */}}
allowAnonymousFrom: none
tls.server.mode: enforcing
tls.server.certPath: /etc/quorate-tls/tls.crt
tls.server.keyPath: /etc/quorate-tls/tls.key
{{- if eq .role "broker" }}
authenticationEnabled: true
authorizationEnabled: true
{{- else if ne .role "proxy" }}
clusterAdminFile: /etc/quorate/admin.yml
{{- end }}
{{- /* A release that was installed without these two keys may rely on their absence. */}}
{{- $file := dict "root" .root "component" "namesrv" "role" "namesrv" }}
{{- if or (include "quorate.installedKey" (set $file "key" "restrictTopicLists")) (not (include "quorate.installedKey" (set $file "key" "clusterKeyFile"))) }}
{{- if eq .role "broker" }}
autoCreateTopicNeedsPermission: true
{{- else if eq .role "namesrv" }}
restrictTopicLists: true
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Take a pod. A whole Secret is mounted, not a subPath, so that a renewed certificate reaches the running server. */}}
{{- define "quorate.mountTLS" -}}
{{- include "quorate.mountSecret" (dict "pod" . "name" "tls" "path" "/etc/quorate-tls" "secret" (include "quorate.tlsSecret" .root) "keys" (list "tls.crt" "tls.key")) }}
{{- end }}

{{- define "quorate.mountAdmin" -}}
{{- include "quorate.mountSecret" (dict "pod" . "name" "admin" "path" "/etc/quorate-admin" "secret" (include "quorate.adminSecret" .root) "keys" (list "username" "password")) }}
{{- end }}

{{/* The DNS names and IP addresses of the generated certificate, as a JSON list. Takes the root. */}}
{{- define "quorate.certificateNames" -}}
{{- $proxy := printf "%s-proxy" .Release.Name }}
{{- $names := list (include "quorate.domain" (dict "root" . "component" "proxy")) $proxy "localhost" "127.0.0.1"
  (printf "%s.%s" $proxy .Release.Namespace) (printf "%s.%s.svc" $proxy .Release.Namespace) }}
{{- range concat (list "namesrv" "controller") .Values.broker.groups }}
{{- $names = append $names (print "*." (include "quorate.domain" (dict "root" $ "component" .))) }}
{{- end }}
{{- with dig "remotingAccessAddr" .Values.proxy.remotingAccessAddr (.Values.proxy.config | default dict) }}
{{- $names = append $names (regexReplaceAll "^([^:]+|\\[.*\\]):[0-9]+$" . "${1}" | trimAll "[]") }}
{{- end }}
{{- concat $names (.Values.secure.clientNames | default list) | uniq | sortAlpha | toJson }}
{{- end }}

{{/* A generated secret in base64: the installed one, or else one new value for all templates of this rendering. Takes root, secret and key. */}}
{{- define "quorate.generated" -}}
{{- $memo := print "generated " .key }}
{{- if not (hasKey .root.Values $memo) }}
{{- $_ := set .root.Values $memo (lookup "v1" "Secret" .root.Release.Namespace .secret | dig "data" .key (randAlphaNum 48 | b64enc)) }}
{{- end }}
{{- get .root.Values $memo }}
{{- end }}
