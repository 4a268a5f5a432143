{{/* The DNS domain of a component's pods. Takes root and component. */}}
{{- define "quorate.domain" -}}
{{ .root.Release.Name }}-{{ .component }}.{{ .root.Release.Namespace }}.svc.{{ .root.Values.clusterDomain }}
{{- end }}

{{/* The addresses of a component's pods. Takes root, component, port and, for Raft ids, ids. */}}
{{- define "quorate.addresses" -}}
{{- range $i := until (int (get .root.Values .component).replicas) -}}
{{ if $i }};{{ end }}{{ if $.ids }}n{{ $i }}-{{ end -}}
{{ $.root.Release.Name }}-{{ $.component }}-{{ $i }}.{{ include "quorate.domain" $ }}:{{ $.port }}
{{- end }}
{{- end }}

{{- define "quorate.namesrvAddr" -}}
{{ include "quorate.addresses" (dict "root" . "component" "namesrv" "port" 9876) }}
{{- end }}

{{/* Takes the root. */}}
{{- define "quorate.releaseLabels" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.releaseLabels" .root }}
app.kubernetes.io/component: {{ .component | quote }}
{{- end }}

{{/* A map as a properties file. toJson keeps large numbers out of exponent notation. */}}
{{- define "quorate.properties" -}}
{{- range $key, $value := . }}
{{ $key }}={{ if kindIs "string" $value }}{{ replace "\\" "\\\\" $value }}{{ else }}{{ toJson $value }}{{ end }}
{{- end }}
{{- end }}

{{/* The name of the Secret with the cluster key. */}}
{{- define "quorate.secret" -}}
{{ .Values.clusterAuth.existingSecret | default (printf "%s-cluster-key" .Release.Name) }}
{{- end }}

{{- define "quorate.keyFile" -}}
/etc/quorate-secret/cluster.key
{{- end }}

{{/* The proxy's gRPC port, or 0. */}}
{{- define "quorate.grpcPort" -}}
{{- $port := toString (int .Values.proxy.grpcPort) }}
{{- ternary "0" $port (has $port (toStrings (values .Values.proxy.groupPorts))) }}
{{- end }}

{{/* The address that the proxies advertise to remoting clients. */}}
{{- define "quorate.accessAddr" -}}
{{- $service := .Values.proxy.service | default dict }}
{{- $access := .Values.proxy.remotingAccessAddr }}
{{- if and $access (eq (toString $service.type) "NodePort") (not (regexMatch "^([^:]+|\\[.*\\]):[0-9]+$" $access)) }}
{{- $port := required "with a NodePort Service, set proxy.service.nodePorts.remoting or add the port to proxy.remotingAccessAddr" ($service.nodePorts | default dict).remoting }}
{{- $access = printf (ternary "[%s]:%d" "%s:%d" (contains ":" $access)) (trimAll "[]" $access) (int $port) }}
{{- end }}
{{- $access | default (include "quorate.domain" (dict "root" . "component" "proxy")) }}
{{- end }}
