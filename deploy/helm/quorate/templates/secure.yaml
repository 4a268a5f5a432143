{{- include "quorate.checkStaysSecure" . }}
{{- if include "quorate.secure" . }}
{{- $labels := include "quorate.labels" (dict "root" . "component" "credentials") }}
{{- if not .Values.secure.adminSecret }}
{{- $name := include "quorate.adminSecret" . }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
type: kubernetes.io/basic-auth
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
  annotations:
    # The volumes outlive the release, and they have this user.
    helm.sh/resource-policy: keep
data:
  username: {{ dig "data" "username" (b64enc "admin") $installed | quote }}
  password: {{ include "quorate.generated" (dict "root" . "secret" $name "key" "password") | quote }}
{{- end }}
{{- if not .Values.secure.tlsSecret }}
{{- $caName := printf "%s-ca" .Release.Name }}
{{- $ca := lookup "v1" "Secret" .Release.Namespace $caName | dig "data" dict }}
{{- if $ca }}
{{- $ca = buildCustomCert (get $ca "tls.crt") (get $ca "tls.key") }}
{{- else }}
{{- $ca = genCA (printf "Quorate %s CA" .Release.Name) 7305 }}
{{- end }}
{{- $names := include "quorate.certificateNames" . }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace (include "quorate.tlsSecret" .) }}
{{- $data := dig "data" dict $installed }}
{{- $renewAfter := dig "metadata" "annotations" "quorate/renew-after" "" $installed }}
{{- $renamed := ne $names (dig "metadata" "annotations" "quorate/names" "" $installed) }}
{{- if or $renamed (lt $renewAfter (now | date "2006-01-02")) (ne (get $data "ca.crt") (b64enc $ca.Cert)) }}
{{- $ips := list }}
{{- $hosts := list }}
{{- range fromJsonArray $names }}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $ips = append $ips . }}{{ else }}{{ $hosts = append $hosts . }}{{ end }}
{{- end }}
{{- /* The certificate is valid for five years, and an upgrade in its last year renews it. */}}
{{- $certificate := genSignedCert (printf "%s-proxy" .Release.Name) $ips $hosts 1826 $ca }}
{{- $renewAfter = now | dateModify "35064h" | date "2006-01-02" }}
{{- $data = dict "tls.crt" (b64enc $certificate.Cert) "tls.key" (b64enc $certificate.Key) "ca.crt" (b64enc $ca.Cert) }}
{{- end }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $caName }}
  labels: {{- $labels | nindent 4 }}
  annotations:
    # Applications trust this CA. No pod mounts its key.
    helm.sh/resource-policy: keep
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ include "quorate.tlsSecret" . }}
  labels: {{- $labels | nindent 4 }}
  annotations:
    # Pods that an upgrade has not reached yet still mount it.
    helm.sh/resource-policy: keep
    quorate/names: {{ quote $names }}
    quorate/renew-after: {{ quote $renewAfter }}
data: {{ toJson $data }}
{{- end }}
{{- end }}
