{{- if ne (dig "listenPort" 9876 (.Values.namesrv.config | default dict) | toString) "9876" }}
{{- fail "namesrv.config.listenPort must be 9876, because the chart gives that port to all other servers" }}
{{- end }}
{{- include "quorate.server" (dict "root" . "role" "namesrv" "component" "namesrv" "readyPath" "/ready") }}
