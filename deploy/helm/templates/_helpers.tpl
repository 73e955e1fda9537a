{{- define "reparto.labels" -}}
app.kubernetes.io/name: reparto
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{- define "reparto.pod" -}}
# The variables of Services would begin with REPARTO_, like those of flags.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # Otherwise each start would change the mode of all files of the store.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "reparto.container" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* These two take a map from the names of directories in /etc/reparto to Secrets, which may be empty. */}}
{{- define "reparto.mounts" -}}
- {name: tmp, mountPath: /tmp}
{{- range $name, $secret := . }}{{ if $secret }}
- {name: {{ $name }}, mountPath: /etc/reparto/{{ $name }}, readOnly: true}
{{- end }}{{ end }}
{{- end }}

{{- define "reparto.volumes" -}}
- {name: tmp, emptyDir: {}}
{{- range $name, $secret := . }}{{ if $secret }}
- name: {{ $name }}
  secret:
    secretName: {{ $secret | quote }}
    defaultMode: 288 # 0440
    {{- if eq $name "ca" }}
    items: [{key: ca.crt, path: ca.crt}] # not the balancer's key
    {{- end }}
{{- end }}{{ end }}
{{- end }}

{{/* Helm reads numbers as floats, and would print a million as 1e+06. */}}
{{- define "reparto.value" -}}
{{ if kindIs "float64" . }}{{ toJson . }}{{ else }}{{ . }}{{ end }}
{{- end }}
