{{/*
The ConfigMap, Service, PodDisruptionBudget and StatefulSet of one component.
Takes root, role, component, config, ports, readyPath, and optionally args (shell words).
*/}}
{{- define "quorate.server" -}}
{{- $all := .root.Values }}
{{- $own := get $all .role }}
{{- $tier := $own.tier | default dict }}
{{- $name := printf "%s-%s" .root.Release.Name .component }}
{{- if gt (len $name) 52 }}
{{- fail (printf "StatefulSet name %s exceeds 52 characters: use a shorter release or group name" $name) }}
{{- end }}
{{- include "quorate.checkProbes" (dict "role" .role "config" $own.config) }}
{{- $metrics := dict "metricsPromExporterHost" "0.0.0.0" "metricsPromExporterPort" .ports.metrics }}
{{- $auth := dict "clusterKeyFile" (include "quorate.keyFile" .) }}
{{- $config := include "quorate.properties" (mergeOverwrite .config $auth $own.config $metrics) | trim }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  {{ .role }}.conf: | {{- $config | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Pods must resolve each other before they are ready and while they terminate.
  publishNotReadyAddresses: true
  selector: {{- include "quorate.labels" . | nindent 4 }}
  ports:
    {{- range $port, $number := .ports }}
    - { name: {{ $port }}, port: {{ $number }} }
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.labels" . | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ $own.replicas }}
  # The first pod cannot become ready without its peers. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # Brokers register and clients refresh their routes every 30 s.
  minReadySeconds: 35
  selector:
    matchLabels: {{- include "quorate.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ sha256sum $config | quote }}
        prometheus.io/scrape: "true"
        prometheus.io/port: {{ quote .ports.metrics }}
    spec:
      terminationGracePeriodSeconds: {{ $all.terminationGracePeriodSeconds }}
      {{- with $tier.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson $all.image.pullSecrets }}
      nodeSelector: {{ toJson $all.nodeSelector }}
      tolerations: {{ toJson $all.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 3000
        runAsGroup: 3000
        fsGroup: 3000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- if $all.antiAffinity }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "quorate.labels" . | nindent 18 }}
      {{- end }}
      {{- if $all.zoneSpread }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- include "quorate.labels" . | nindent 14 }}
      {{- end }}
      containers:
        - name: {{ .role }}
          image: "{{ $all.image.repository }}:{{ $own.imageTag | default $all.image.tag }}"
          imagePullPolicy: {{ $all.image.pullPolicy }}
          # The pod's DNS record appears shortly after it starts. With exec, SIGTERM reaches the server, and a master
          # switches over before it exits.
          command:
            - sh
            - -ec
            - |
              host=$POD_NAME.{{ include "quorate.domain" . }}
              until getent hosts "$host" >/dev/null; do echo "waiting for DNS: $host"; sleep 1; done
              exec quorate {{ .role }} -c /etc/quorate/{{ .role }}.conf {{ .args }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: NAMESRV_ADDR
              value: {{ include "quorate.namesrvAddr" .root | quote }}
            - name: QUORATE_CLUSTER_KEY_FILE
              value: {{ include "quorate.keyFile" . }}
            {{- if $tier.existingSecret }}
            {{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
            - name: {{ . }}
              valueFrom:
                secretKeyRef: { name: {{ quote $tier.existingSecret }}, key: {{ . }} }
            {{- end }}
            {{- end }}
          ports:
            {{- range $port, $number := .ports }}
            - { name: {{ $port }}, containerPort: {{ $number }} }
            {{- end }}
          startupProbe:
            httpGet: { path: /live, port: metrics }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /live, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: {{ .readyPath }}, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ toJson $own.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/quorate }
            - { name: config, mountPath: /etc/quorate, readOnly: true }
            - { name: secret, mountPath: /etc/quorate-secret, readOnly: true }
            {{- if $tier.existingClaim }}
            - { name: tier, mountPath: {{ trimPrefix "file://" $tier.url | quote }} }
            {{- end }}
      volumes:
        {{- with $tier.existingClaim }}
        - name: tier
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
        - name: config
          configMap: { name: {{ $name }} }
        - name: secret
          secret: { secretName: {{ include "quorate.secret" .root | quote }}, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $all.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ $own.storage }} }
{{- end }}
