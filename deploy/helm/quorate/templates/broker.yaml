{{- include "quorate.checkGroups" . }}
{{- range .Values.broker.groups }}
{{- include "quorate.checkGroupSize" (dict "root" $ "group" .) }}
---
{{- include "quorate.server" (dict "root" $ "role" "broker" "component" . "readyPath" "/in-sync" "args" "--set brokerIP1=$host --set brokerIP2=$host") }}
{{- end }}
