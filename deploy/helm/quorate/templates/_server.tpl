{{/* The pod template of a NameServer, Controller, broker or proxy. Takes root, role, component, command and readyPath. */}}
{{- define "quorate.serverPod" -}}
{{- $all := .root.Values }}
{{- $proxy := eq .role "proxy" }}
{{- $tier := (get $all .role).tier | default dict }}
{{- $ports := include "quorate.ports" . | fromJson }}
{{- $self := pick . "root" "role" "component" }}

{{- $init := merge (dict "mounts" (list (dict "name" "config" "mountPath" "/etc/quorate"))) $self }}
{{- $_ := set $init "volumes" (list (dict "name" "config" "emptyDir" (dict "medium" "Memory"))) }}
{{- include "quorate.mountConfigSources" (merge (dict "pod" $init "secret" (printf "%s-%s-config" .root.Release.Name .component)) $self) }}

{{- $main := merge (dict "mounts" (list (dict "name" "config" "mountPath" "/etc/quorate" "readOnly" true))) $self }}
{{- include "quorate.mountClusterKey" (dict "pod" $main) }}
{{- if include "quorate.secure" .root }}
{{- include "quorate.mountTLS" $main }}
{{- if not $proxy }}
{{- include "quorate.mountAdmin" $init }}
{{- end }}
{{- end }}
{{- if not $proxy }}
{{- $env := include "quorate.commandEnv" .root | fromJsonArray }}
{{- $env = append $env (dict "name" "POD_NAME" "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name"))) }}
{{- if $tier.existingSecret }}
{{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
{{- $env = append $env (dict "name" . "valueFrom" (dict "secretKeyRef" (dict "name" $tier.existingSecret "key" .))) }}
{{- end }}
{{- end }}
{{- $_ := set $main "env" $env }}
{{- $_ := set $main "mounts" (append $main.mounts (dict "name" "data" "mountPath" "/var/lib/quorate")) }}
{{- end }}
{{- with $tier.existingClaim }}
{{- $_ := set $main "mounts" (append $main.mounts (dict "name" "tier" "mountPath" (trimPrefix "file://" $tier.url))) }}
{{- $_ := set $main "volumes" (append $main.volumes (dict "name" "tier" "persistentVolumeClaim" (dict "claimName" .))) }}
{{- end }}

{{- $zones := dict "topologyKey" "topology.kubernetes.io/zone" }}
{{- if and $all.zoneSpread (not $proxy) }}
{{- $_ := set $zones "whenUnsatisfiable" "DoNotSchedule" }}
{{- end }}
{{- $annotations := dict "checksum/config" (include "quorate.config" . | sha256sum) "prometheus.io/scrape" "true" "prometheus.io/port" $ports.metrics
  "kubectl.kubernetes.io/default-container" .role }}
{{- $live := dict "path" "/live" "port" "metrics" -}}
metadata: {{- include "quorate.podMetadata" (merge (dict "annotations" $annotations) $self) | nindent 2 }}
spec:
  {{- include "quorate.podSpec" (merge (dict
    "volumes" (concat $init.volumes $main.volumes) "antiAffinity" (and $all.antiAffinity (not $proxy)) "serviceAccountName" $tier.serviceAccountName
    "spread" (ternary (list $zones (dict "topologyKey" "kubernetes.io/hostname")) (list $zones) $proxy)
  ) $self) | nindent 2 }}
  {{- if not $proxy }}
  terminationGracePeriodSeconds: {{ $all.terminationGracePeriodSeconds }}
  {{- end }}
  initContainers:
    - name: config
      {{- include "quorate.container" $init | nindent 6 }}
      command:
        - sh
        - -ec
        - | {{- include "quorate.writeConfig" . | nindent 10 }}
  containers:
    - name: {{ .role }}
      {{- include "quorate.container" $main | nindent 6 }}
      command: {{ toJson .command }}
      ports:
        {{- range $port, $number := $ports }}
        - { name: {{ $port }}, containerPort: {{ $number }} }
        {{- end }}
      {{- include "quorate.probes" (merge (dict "probes" (dict
        "startupProbe" (dict "httpGet" $live "periodSeconds" 2 "failureThreshold" (ternary 30 150 $proxy))
        "livenessProbe" (dict "httpGet" $live "timeoutSeconds" 5 "failureThreshold" (ternary 3 6 $proxy))
        "readinessProbe" (dict "httpGet" (dict "path" .readyPath "port" "metrics") "periodSeconds" 2 "timeoutSeconds" 2)
      )) $self) | trim | nindent 6 }}
      {{- if $proxy }}
      # Keeps serving until the Service has stopped sending new connections here.
      lifecycle:
        preStop:
          exec: { command: [sleep, "5"] }
      {{- end }}
{{- end }}

{{/* Takes root and component. */}}
{{- define "quorate.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .root.Release.Name }}-{{ .component }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.labels" . | nindent 6 }}
{{- end }}

{{/* The StatefulSet of one component, and its other objects. Takes root, role, component, readyPath, and optionally args (shell words). */}}
{{- define "quorate.server" -}}
{{- $own := include "quorate.settings" . | fromJson }}
{{- $name := printf "%s-%s" .root.Release.Name .component }}
{{- if gt (len $name) 52 }}
{{- fail (printf "StatefulSet name %s exceeds 52 characters: use a shorter release or group name" $name) }}
{{- end }}
{{- include "quorate.checkVolumes" . }}
{{- /* The pod's DNS record appears shortly after it starts. With exec, SIGTERM reaches the server, and a master switches over before it exits. */}}
{{- $script := list
  (print "host=$POD_NAME." (include "quorate.domain" .))
  "until getent hosts \"$host\" >/dev/null; do echo \"waiting for DNS: $host\"; sleep 1; done"
  (printf "exec quorate %s -c /etc/quorate/%s.conf %s" .role .role (.args | default ""))
}}
{{- include "quorate.configObjects" . }}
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
    {{- range $port, $number := include "quorate.ports" . | fromJson }}
    - { name: {{ $port }}, port: {{ $number }} }
    {{- end }}
---
{{ include "quorate.disruptionBudget" . }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  # The check of the next release reads these.
  annotations:
    quorate/fixed: {{ include "quorate.fixed" . | quote }}
    quorate/secure: {{ include "quorate.secure" .root | default "false" | quote }}
    {{- if eq .role "broker" }}
    {{- $keys := mergeOverwrite (include "quorate.defaults.broker" . | fromYaml) ($own.config | default dict) }}
    quorate/write-quorum: {{ max $keys.inSyncReplicas $keys.minInSyncReplicas | quote }}
    {{- end }}
spec:
  serviceName: {{ $name }}
  replicas: {{ $own.replicas }}
  # The first pod cannot become ready without its peers.
  podManagementPolicy: Parallel
  # A rolling update would stop a pod while one with a lower number is down. The Job in hooks.yaml replaces the pods instead.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels: {{- include "quorate.labels" . | nindent 6 }}
  template: {{- include "quorate.serverPod" (set (omit . "args") "command" (list "sh" "-ec" (join "\n" $script))) | nindent 4 }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $own.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ toJson $own.storage }} }
{{- end }}
