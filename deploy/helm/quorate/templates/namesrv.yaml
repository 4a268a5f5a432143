{{- include "quorate.server" (dict "root" . "role" "namesrv" "component" "namesrv" "readyPath" "/ready") }}
