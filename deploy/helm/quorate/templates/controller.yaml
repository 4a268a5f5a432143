{{- include "quorate.checkControllerCount" . }}
{{- include "quorate.checkClusterName" . }}
{{- include "quorate.server" (dict "root" . "role" "controller" "component" "controller" "readyPath" "/ready" "args" "--set controllerDLegerSelfId=n${POD_NAME##*-}") }}
