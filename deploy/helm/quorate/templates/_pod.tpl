{{/*
The parts that all pods share. Each takes root, role (the key of the values) and component.
With --reuse-values, values that an earlier chart lacks are absent, so every default that matters is repeated here.
*/}}

{{/* A role's values as JSON, completed with the pod settings of the top level. */}}
{{- define "quorate.settings" -}}
{{- $own := get .root.Values .role | default dict | deepCopy }}
{{- range $key := list "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" "priorityClassName" "serviceAccountName"
  "podSecurityContext" "securityContext" "extraEnv" "extraVolumes" "extraVolumeMounts" "storageClass" }}
{{- $_ := set $own $key (get $own $key | default (get $.root.Values $key)) }}
{{- end }}
{{- range $key := list "podLabels" "podAnnotations" "startupProbe" "livenessProbe" "readinessProbe" }}
{{- $_ := set $own $key (mergeOverwrite (get $.root.Values $key | default dict | deepCopy) (get $own $key | default dict)) }}
{{- end }}
{{- toJson $own }}
{{- end }}

{{/* A map with every value as a string, as JSON. */}}
{{- define "quorate.strings" -}}
{{- $strings := dict }}
{{- range $key, $value := . }}
{{- $_ := set $strings $key (ternary $value (toJson $value) (kindIs "string" $value)) }}
{{- end }}
{{- toJson $strings }}
{{- end }}

{{/* Also takes annotations. The chart's labels win, because selectors depend on them. */}}
{{- define "quorate.podMetadata" -}}
{{- $own := include "quorate.settings" . | fromJson -}}
labels: {{ include "quorate.strings" (mergeOverwrite $own.podLabels (include "quorate.labels" . | fromYaml)) }}
annotations: {{ include "quorate.strings" (mergeOverwrite (.annotations | default dict) $own.podAnnotations) }}
{{- end }}

{{/* A pod's spec without its containers. Also takes volumes, spread (constraints), antiAffinity, serviceAccountName and apiAccess. */}}
{{- define "quorate.podSpec" -}}
{{- $own := include "quorate.settings" . | fromJson }}
{{- $selector := dict "matchLabels" (include "quorate.labels" . | fromYaml) }}
{{- $affinity := $own.affinity | default dict }}
{{- if .antiAffinity }}
{{- $terms := dig "podAntiAffinity" "requiredDuringSchedulingIgnoredDuringExecution" list $affinity }}
{{- $terms = append $terms (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector) }}
{{- $affinity = mergeOverwrite $affinity (dict "podAntiAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" $terms)) }}
{{- end -}}
automountServiceAccountToken: {{ .apiAccess | default false }}
enableServiceLinks: false
imagePullSecrets: {{ toJson .root.Values.image.pullSecrets }}
{{- range $key, $value := dict "affinity" $affinity "nodeSelector" $own.nodeSelector "tolerations" $own.tolerations
  "priorityClassName" $own.priorityClassName "serviceAccountName" (.serviceAccountName | default $own.serviceAccountName) }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- with $own.topologySpreadConstraints | default .spread }}
topologySpreadConstraints:
  {{- range . }}
  - {{ mergeOverwrite (dict "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway") . (dict "labelSelector" (.labelSelector | default $selector)) | toJson }}
  {{- end }}
{{- end }}
securityContext: {{ $own.podSecurityContext | default (dict
  "runAsNonRoot" true "runAsUser" 3000 "runAsGroup" 3000 "fsGroup" 3000 "fsGroupChangePolicy" "OnRootMismatch"
  "seccompProfile" (dict "type" "RuntimeDefault")
) | toJson }}
volumes:
  {{- range concat .volumes ($own.extraVolumes | default list) }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* A container without its name and command. Also takes env, mounts, imageTag and resources, which is a default. */}}
{{- define "quorate.container" -}}
{{- $own := include "quorate.settings" . | fromJson }}
{{- $image := .root.Values.image -}}
image: "{{ $image.repository }}:{{ .imageTag | default $own.imageTag | default $image.tag }}"
imagePullPolicy: {{ $image.pullPolicy }}
resources: {{ $own.resources | default .resources | default dict | toJson }}
securityContext: {{ $own.securityContext | default (dict
  "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL"))
) | toJson }}
{{- range $key, $items := dict "env" (concat (.env | default list) ($own.extraEnv | default list))
  "volumeMounts" (concat .mounts ($own.extraVolumeMounts | default list)) }}
{{- with $items }}
{{ $key }}:
  {{- range . }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Also takes probes: the chart's, by name. The values override their timing. */}}
{{- define "quorate.probes" -}}
{{- $own := include "quorate.settings" . | fromJson }}
{{- range $name, $probe := .probes }}
{{ $name }}: {{ mergeOverwrite $probe (get $own $name) | toJson }}
{{- end }}
{{- end }}

{{/* The environment of commands that administer the cluster, as a JSON list. Takes the root. */}}
{{- define "quorate.commandEnv" -}}
{{- list (dict "name" "NAMESRV_ADDR" "value" (include "quorate.namesrvAddr" .)) (dict "name" "QUORATE_CLUSTER_KEY_FILE" "value" (include "quorate.keyFile" .)) | toJson }}
{{- end }}

{{/* Adds a Secret to the volumes and the mounts of a pod. Takes pod, name, path, secret, and optionally keys that it must have, and optional. */}}
{{- define "quorate.mountSecret" -}}
{{- $secret := dict "secretName" .secret "defaultMode" 0440 "optional" (.optional | default false) }}
{{- range .keys }}
{{- $_ := set $secret "items" (append ($secret.items | default list) (dict "key" . "path" .)) }}
{{- end }}
{{- $_ := set .pod "volumes" (append (.pod.volumes | default list) (dict "name" .name "secret" $secret)) }}
{{- $_ := set .pod "mounts" (append (.pod.mounts | default list) (dict "name" .name "mountPath" .path "readOnly" true)) }}
{{- end }}

{{/* Takes pod and optional. */}}
{{- define "quorate.mountClusterKey" -}}
{{- include "quorate.mountSecret" (dict "pod" .pod "name" "secret" "path" "/etc/quorate-secret" "secret" (include "quorate.secret" .pod.root) "optional" .optional) }}
{{- end }}
