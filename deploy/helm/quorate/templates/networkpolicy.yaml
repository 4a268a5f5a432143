{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
{{- $self := dict "root" . "component" "network-policy" }}
{{- $broker := include "quorate.ports" (dict "root" . "role" "broker") | fromJson }}
{{- $namespace := list (dict "podSelector" dict) }}
{{- $clientPorts := concat (list 8080) (values (.Values.proxy.groupPorts | default dict)) (list (int (include "quorate.grpcPort" .))) | compact }}
{{- if (.Values.console | default dict).enabled }}
{{- $clientPorts = append $clientPorts 8082 }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "quorate.labels" $self | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.releaseLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "quorate.releaseLabels" . | nindent 14 }}
    {{- range list
      (dict "from" ($policy.clients | default $namespace) "ports" $clientPorts)
      (dict "from" ($policy.monitoring | default $namespace) "ports" (list 5557 5558 5559 5560))
      (dict "from" $policy.directClients "ports" (list 9876 9877 $broker.vip $broker.remoting))
    }}
    {{- if .from }}
    - from: {{ toJson .from }}
      ports:
        {{- range .ports | toStrings | uniq | sortAlpha }}
        - { port: {{ . }} }
        {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
