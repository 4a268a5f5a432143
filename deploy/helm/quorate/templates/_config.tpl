{{/*
A server's configuration file. It is part of the pod template, so a pod that an upgrade has not reached restarts with its own file.
An init container adds the secret keys. Each template takes root, role and component.
*/}}

{{- define "quorate.defaults.namesrv" -}}
kvConfigPath: /var/lib/quorate/kvConfig.json
configStorePath: /var/lib/quorate/namesrv.properties
{{- end }}

{{- define "quorate.defaults.controller" -}}
controllerDLegerGroup: {{ quote .root.Values.clusterName }}
controllerDLegerPeers: {{ include "quorate.addresses" (dict "root" .root "component" "controller" "port" 9877 "ids" true) | quote }}
controllerAutoInit: true
controllerStorePath: /var/lib/quorate/controller
configStorePath: /var/lib/quorate/controller.properties
{{- end }}

{{- define "quorate.defaults.broker" -}}
{{- $broker := .root.Values.broker }}
{{- $majority := add1 (div $broker.replicas 2) -}}
brokerClusterName: {{ quote .root.Values.clusterName }}
brokerName: {{ quote .component }}
storePathRootDir: /var/lib/quorate/store
enableControllerMode: true
controllerAddr: {{ include "quorate.addresses" (dict "root" .root "component" "controller" "port" 9877) | quote }}
totalReplicas: {{ $broker.replicas }}
inSyncReplicas: {{ $majority }}
minInSyncReplicas: {{ $majority }}
{{- include "quorate.tierConfig" ($broker.tier | default dict) }}
{{- end }}

{{- define "quorate.defaults.proxy" -}}
namesrvAddr: {{ include "quorate.namesrvAddr" .root | quote }}
remotingAccessAddr: {{ include "quorate.accessAddr" .root | quote }}
{{- if eq (include "quorate.grpcLimits" .root) "true" }}
maxUserPropertySize: 16384
maxDelayTimeMills: 86400000
maxTransactionRecoverySecond: 3600
minInvisibleTimeMillsForRecv: 10000
grpcClientConsumerMinLongPollingTimeoutMillis: 5000
proxyGrpcRefuseUnknownTopics: true
{{- end }}
{{- end }}

{{/* The ports of a role by name, as JSON. */}}
{{- define "quorate.ports" -}}
{{- $ports := get (dict
  "namesrv" (dict "remoting" 9876 "metrics" 5559)
  "controller" (dict "remoting" 9877 "raft" 10877 "metrics" 5558)
  "broker" (dict "remoting" 10911 "vip" 10909 "replication" 10912 "metrics" 5557)
  "proxy" (dict "remoting" 8080 "metrics" 5560)
) .role }}
{{- if eq .role "broker" }}
{{- $config := .root.Values.broker.config | default dict }}
{{- $listen := $config.listenPort | default $ports.remoting | int }}
{{- $ports = merge (dict "remoting" $listen "vip" (sub $listen 2) "replication" (int $config.haListenPort)) $ports }}
{{- else if eq .role "proxy" }}
{{- with int (include "quorate.grpcPort" .root) }}
{{- $_ := set $ports "grpc" . }}
{{- end }}
{{- end }}
{{- toJson $ports }}
{{- end }}

{{/* JSON with "file", the text without the secret keys, and "secrets", a map of those. */}}
{{- define "quorate.config" -}}
{{- $own := get .root.Values .role }}
{{- include "quorate.checkProbes" (dict "role" .role "config" $own.config) }}
{{- $fixed := dict "metricsPromExporterHost" "0.0.0.0" "metricsPromExporterPort" (include "quorate.ports" . | fromJson).metrics }}
{{- if eq .role "proxy" }}
{{- $groupPorts := list }}
{{- range $group, $port := $own.groupPorts }}
{{- $groupPorts = append $groupPorts (printf "%s:%d" $group (int $port)) }}
{{- end }}
{{- $fixed = merge $fixed (dict "remotingListenPort" 8080 "grpcServerPort" (int (include "quorate.grpcPort" .root)) "proxyGroupPorts" (join "," $groupPorts)) }}
{{- end }}
{{- $config := include (print "quorate.defaults." .role) . | fromYaml }}
{{- $config = mergeOverwrite $config (include "quorate.secureConfig" . | fromYaml) ($own.config | default dict) $fixed }}
{{- $secrets := dict }}
{{- range list "aclAlternateInnerCredentials" "initAuthenticationUser" "innerClientAuthenticationCredentials" "metricsGrpcExporterHeader"
  "objectStoreAccessKey" "objectStoreSecretKey" "tls.client.keyPassword" "tls.server.keyPassword" }}
{{- if hasKey $config . }}
{{- $_ := set $secrets . (get $config .) }}
{{- $_ := unset $config . }}
{{- end }}
{{- end }}
{{- dict "file" (include "quorate.properties" $config | trim) "secrets" (include "quorate.strings" $secrets | fromJson) | toJson }}
{{- end }}

{{/* The Secret with the secret keys of the `config` map, if it has any. Also takes name and annotations. */}}
{{- define "quorate.configSecret" -}}
{{- with (include "quorate.config" . | fromJson).secrets }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $.name }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
  annotations: {{ $.annotations | default dict | toJson }}
data:
  {{- range $key, $value := . }}
  {{ $key }}: {{ b64enc $value | quote }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
The objects beside a server's pods. No pod reads the ConfigMap: it shows the release's file, and the next upgrade looks up keys in it.
Also takes annotations.
*/}}
{{- define "quorate.configObjects" -}}
{{- $name := printf "%s-%s" .root.Release.Name .component }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations: {{ .annotations | default dict | toJson }}
data:
  {{ .role }}.conf: | {{- (include "quorate.config" . | fromJson).file | nindent 4 }}
{{- include "quorate.configSecret" (dict "root" .root "role" .role "component" .component "name" (print $name "-config")) }}
{{- end }}

{{/*
Gives a container what quorate.writeConfig reads: the file, and the Secrets of its role. Also takes pod, and secret, the name of
quorate.configSecret. The volumes are named after the role, because the check has all roles in one pod.
*/}}
{{- define "quorate.mountConfigSources" -}}
{{- $config := include "quorate.config" . | fromJson }}
{{- /* Kubernetes expands $(NAME) in a variable, and reads $$ as $. */}}
{{- $_ := set .pod "env" (list (dict "name" "CONFIG" "value" (replace "$" "$$" $config.file))) }}
{{- range $i, $secret := list (ternary .secret "" (not (empty $config.secrets))) (get $.root.Values $.role).configSecret | compact }}
{{- include "quorate.mountSecret" (dict "pod" $.pod "name" (printf "%s-keys-%d" $.role $i) "path" (printf "/etc/quorate-keys/%d" $i) "secret" $secret) }}
{{- end }}
{{- end }}

{{/* A script that writes /etc/quorate/ROLE.conf. It uses only programs that the image of every release has. Takes role. */}}
{{- define "quorate.writeConfig" -}}
umask 077
line() { tr -d '\r\n' <"$1"; }
json() { line "$1" | sed 's/["\\]/\\&/g'; }
yaml() { line "$1" | sed "s/'/''/g"; }
admin=/etc/quorate-admin
{
  printf '%s\n' "$CONFIG"
  {
    if [ -e $admin/password ]; then
      {{- if eq .role "broker" }}
      printf 'initAuthenticationUser={"username":"%s","password":"%s"}\n' "$(json $admin/username)" "$(json $admin/password)"
      {{- else }}
      printf "accessKey: '%s'\nsecretKey: '%s'\n" "$(yaml $admin/username)" "$(yaml $admin/password)" >/etc/quorate/admin.yml
      {{- end }}
    fi
    for key in /etc/quorate-keys/*/*; do
      if [ -e "$key" ]; then printf '%s=%s\n' "${key##*/}" "$(line "$key")"; fi
    done
  } | sed 's/\\/\\\\/g'
} >/etc/quorate/{{ .role }}.conf
{{- end }}
