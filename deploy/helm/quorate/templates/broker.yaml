{{- $majority := add1 (div .Values.broker.replicas 2) }}
{{- range .Values.broker.groups }}
{{- $config := dict
  "brokerClusterName" $.Values.clusterName
  "brokerName" .
  "storePathRootDir" "/var/lib/quorate/store"
  "enableControllerMode" true
  "controllerAddr" (include "quorate.addresses" (dict "root" $ "component" "controller" "port" 9877))
  "totalReplicas" $.Values.broker.replicas
  "inSyncReplicas" $majority
  "minInSyncReplicas" $majority
}}
{{- $_ := merge $config (include "quorate.tierConfig" ($.Values.broker.tier | default dict) | fromYaml) }}
{{- include "quorate.checkGroupSize" (dict "root" $ "group" .) }}
---
{{- include "quorate.server" (dict
  "root" $ "role" "broker" "component" . "config" $config "readyPath" "/in-sync"
  "ports" (dict "remoting" 10911 "vip" 10909 "replication" 10912 "metrics" 5557)
  "args" "--set brokerIP1=$host --set brokerIP2=$host"
) }}
{{- end }}
