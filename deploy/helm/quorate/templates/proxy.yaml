{{- if .Values.proxy.replicas }}
{{- $self := dict "root" . "component" "proxy" }}
{{- $name := printf "%s-proxy" .Release.Name }}
{{- /* With --reuse-values, values that an earlier chart lacks are absent. */}}
{{- $service := .Values.proxy.service | default dict }}
{{- $type := $service.type | default "ClusterIP" }}
{{- $nodePorts := $service.nodePorts | default dict }}
{{- if and $nodePorts (eq $type "ClusterIP") }}
{{- fail "proxy.service.nodePorts needs proxy.service.type NodePort or LoadBalancer" }}
{{- end }}
{{- $access := .Values.proxy.remotingAccessAddr }}
{{- if and $access (eq $type "NodePort") (not (regexMatch "^([^:]+|\\[.*\\]):[0-9]+$" $access)) }}
{{- $port := required "with a NodePort Service, set proxy.service.nodePorts.remoting or add the port to proxy.remotingAccessAddr" $nodePorts.remoting }}
{{- $access = printf (ternary "[%s]:%d" "%s:%d" (contains ":" $access)) (trimAll "[]" $access) (int $port) }}
{{- end }}
{{- $defaults := dict "namesrvAddr" (include "quorate.namesrvAddr" .) "remotingAccessAddr" ($access | default (include "quorate.domain" $self)) }}
{{- $limits := include "quorate.grpcLimits" . }}
{{- if eq $limits "true" }}
{{- $defaults = merge $defaults (dict
  "maxUserPropertySize" 16384 "maxDelayTimeMills" 86400000 "maxTransactionRecoverySecond" 3600 "minInvisibleTimeMillsForRecv" 10000
  "grpcClientConsumerMinLongPollingTimeoutMillis" 5000 "proxyGrpcRefuseUnknownTopics" true
) }}
{{- end }}
{{- include "quorate.checkProbes" (dict "role" "proxy" "config" .Values.proxy.config) }}
{{- $groupPorts := list }}
{{- range $group, $port := .Values.proxy.groupPorts }}
{{- $groupPorts = append $groupPorts (printf "%s:%d" $group (int $port)) }}
{{- end }}
{{- $grpcPort := int (include "quorate.grpcPort" .) }}
{{- $fixed := dict
  "grpcServerPort" $grpcPort
  "remotingListenPort" 8080 "proxyGroupPorts" (join "," $groupPorts) "metricsPromExporterHost" "0.0.0.0" "metricsPromExporterPort" 5560
}}
{{- $auth := dict "clusterKeyFile" (include "quorate.keyFile" .) }}
{{- $config := include "quorate.properties" (mergeOverwrite $defaults $auth .Values.proxy.config $fixed) | trim }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $self | nindent 4 }}
  annotations:
    quorate/grpc-limits: {{ quote $limits }}
data:
  proxy.conf: | {{- $config | nindent 4 }}
---
# Not headless: all proxies advertise this one address, so a client reconnects to another without a new route.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $self | nindent 4 }}
  {{- with $service.annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ quote $key }}: {{ ternary $value (toJson $value) (kindIs "string" $value) | quote }}
    {{- end }}
  {{- end }}
spec:
  type: {{ $type }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "quorate.labels" $self | nindent 4 }}
  ports:
    - { name: remoting, port: 8080{{ with $nodePorts.remoting }}, nodePort: {{ int . }}{{ end }} }
    {{- with $grpcPort }}
    - { name: grpc, port: {{ . }}, appProtocol: tcp{{ with $nodePorts.grpc }}, nodePort: {{ int . }}{{ end }} }
    {{- end }}
    {{- range .Values.proxy.groupPorts }}
    {{- /* Routes name this port, so it must be the same outside. */}}
    - { name: group-{{ . }}, port: {{ . }}{{ if eq $type "NodePort" }}, nodePort: {{ . }}{{ end }} }
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $self | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.labels" $self | nindent 6 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $self | nindent 4 }}
spec:
  replicas: {{ .Values.proxy.replicas }}
  selector:
    matchLabels: {{- include "quorate.labels" $self | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.labels" $self | nindent 8 }}
      annotations:
        checksum/config: {{ sha256sum $config | quote }}
        prometheus.io/scrape: "true"
        prometheus.io/port: "5560"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 3000
        runAsGroup: 3000
        fsGroup: 3000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "quorate.labels" $self | nindent 14 }}
      containers:
        - name: proxy
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [quorate, proxy, -c, /etc/quorate/proxy.conf]
          # Keeps serving until the Service has stopped sending new connections here.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          ports:
            - { name: remoting, containerPort: 8080 }
            {{- with $grpcPort }}
            - { name: grpc, containerPort: {{ . }} }
            {{- end }}
            - { name: metrics, containerPort: 5560 }
          startupProbe:
            httpGet: { path: /live, port: metrics }
            periodSeconds: 2
            failureThreshold: 30
          livenessProbe:
            httpGet: { path: /live, port: metrics }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ toJson .Values.proxy.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/quorate, readOnly: true }
            - { name: secret, mountPath: /etc/quorate-secret, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: {{ include "quorate.secret" . | quote }}, defaultMode: 0440 }
        - name: config
          configMap: { name: {{ $name }} }
{{- end }}
