{{- if .Values.proxy.replicas }}
{{- $self := dict "root" . "role" "proxy" "component" "proxy" }}
{{- $name := printf "%s-proxy" .Release.Name }}
{{- /* With --reuse-values, values that an earlier chart lacks are absent. */}}
{{- $service := .Values.proxy.service | default dict }}
{{- $type := $service.type | default "ClusterIP" }}
{{- $nodePorts := $service.nodePorts | default dict }}
{{- if and $nodePorts (eq $type "ClusterIP") }}
{{- fail "proxy.service.nodePorts needs proxy.service.type NodePort or LoadBalancer" }}
{{- end }}
{{- include "quorate.configObjects" (merge (dict "annotations" (dict "quorate/grpc-limits" (include "quorate.grpcLimits" .))) $self) }}
---
# Not headless: all proxies advertise this one address, so a client reconnects to another without a new route.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $self | nindent 4 }}
  {{- with $service.annotations }}
  annotations: {{ include "quorate.strings" . }}
  {{- end }}
spec:
  type: {{ $type }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "quorate.labels" $self | nindent 4 }}
  ports:
    - { name: remoting, port: 8080{{ with $nodePorts.remoting }}, nodePort: {{ int . }}{{ end }} }
    {{- with int (include "quorate.grpcPort" .) }}
    - { name: grpc, port: {{ . }}, appProtocol: tcp{{ with $nodePorts.grpc }}, nodePort: {{ int . }}{{ end }} }
    {{- end }}
    {{- range .Values.proxy.groupPorts }}
    {{- /* Routes name this port, so it must be the same outside. */}}
    - { name: group-{{ . }}, port: {{ . }}{{ if eq $type "NodePort" }}, nodePort: {{ . }}{{ end }} }
    {{- end }}
---
{{ include "quorate.disruptionBudget" $self }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $self | nindent 4 }}
spec:
  replicas: {{ .Values.proxy.replicas }}
  {{- if .Release.IsUpgrade }}
  # Proxies are upgraded last. The Job in hooks.yaml resumes the rollout.
  paused: true
  {{- end }}
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: {{- include "quorate.labels" $self | nindent 6 }}
  template: {{- include "quorate.serverPod" (merge (dict "readyPath" "/ready" "command" (list "quorate" "proxy" "-c" "/etc/quorate/proxy.conf")) $self) | nindent 4 }}
{{- end }}
