{{- include "quorate.checkControllerCount" . }}
{{- $config := dict
  "controllerDLegerGroup" .Values.clusterName
  "controllerDLegerPeers" (include "quorate.addresses" (dict "root" . "component" "controller" "port" 9877 "ids" true))
  "controllerAutoInit" true
  "controllerStorePath" "/var/lib/quorate/controller"
  "configStorePath" "/var/lib/quorate/controller.properties"
}}
{{- include "quorate.server" (dict
  "root" . "role" "controller" "component" "controller" "config" $config "readyPath" "/ready"
  "ports" (dict "remoting" 9877 "raft" 10877 "metrics" 5558)
  "args" "--set controllerDLegerSelfId=n${POD_NAME##*-}"
) }}
