{{- $config := dict
  "kvConfigPath" "/var/lib/quorate/kvConfig.json"
  "configStorePath" "/var/lib/quorate/namesrv.properties"
}}
{{- include "quorate.server" (dict
  "root" . "role" "namesrv" "component" "namesrv" "config" $config "readyPath" "/ready"
  "ports" (dict "remoting" 9876 "metrics" 5559)
) }}
