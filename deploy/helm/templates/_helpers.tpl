{{/* A workload is a dict with the "root" and a "component": balancer or worker. */}}
{{- define "reparto.labels" -}}
app.kubernetes.io/name: reparto
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{- define "reparto.account" -}}
{{- $own := get .root.Values .component }}
{{- if $own.serviceAccountName }}{{ $own.serviceAccountName }}
{{- else if dig "serviceAccount" "create" false $own }}{{ .root.Release.Name }}-{{ .component }}
{{- end }}
{{- end }}

{{/* The workload may have "annotations", which those in the values override. */}}
{{- define "reparto.podMetadata" -}}
{{- $own := get .root.Values .component -}}
labels: {{- merge (include "reparto.labels" . | fromYaml) (default dict $own.podLabels) | toYaml | nindent 2 }}
{{- with merge dict (default dict $own.podAnnotations) (default dict .annotations) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "reparto.pod" -}}
# The variables of Services would begin with REPARTO_, like those of flags.
enableServiceLinks: false
imagePullSecrets: {{ toJson .root.Values.imagePullSecrets }}
{{- with include "reparto.account" . }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- range $key, $value := pick (get .root.Values .component) "nodeSelector" "tolerations" "affinity" "priorityClassName" }}{{ if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}{{ end }}
{{- with (get .root.Values .component).sidecars }}
initContainers:
  {{- range . }}
  - {{ set (deepCopy .) "restartPolicy" "Always" | mergeOverwrite (dict "securityContext" (include "reparto.restrictions" . | fromYaml)) | toJson }}
  {{- end }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # Otherwise each start would change the mode of all files of the store.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* The workload's "env" maps names to values. The API server refuses a name that comes twice. */}}
{{- define "reparto.container" -}}
{{- $own := get .root.Values .component }}
{{- $ours := .env }}
{{- range $own.env }}{{ $ours = omit $ours .name }}{{ end -}}
resources: {{ toJson $own.resources }}
{{- if or $ours $own.env }}
env:
  {{- range $name, $value := $ours }}
  - {name: {{ $name }}, value: {{ quote $value }}}
  {{- end }}
  {{- range $own.env }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
{{- with $own.envFrom }}
envFrom: {{ toJson . }}
{{- end }}
securityContext: {{- include "reparto.restrictions" . | nindent 2 }}
{{- end }}

{{- define "reparto.restrictions" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* The workload's "secrets" map the names of directories in /etc/reparto to Secrets, which may be empty. */}}
{{- define "reparto.mounts" -}}
- {name: tmp, mountPath: /tmp}
{{- range $name, $secret := .secrets }}{{ if $secret }}
- {name: {{ $name }}, mountPath: /etc/reparto/{{ $name }}, readOnly: true}
{{- end }}{{ end }}
{{- range (get .root.Values .component).volumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "reparto.volumes" -}}
- {name: tmp, emptyDir: {}}
{{- range $name, $secret := .secrets }}{{ if $secret }}
- name: {{ $name }}
  secret:
    secretName: {{ $secret | quote }}
    defaultMode: 288 # 0440
    {{- if eq $name "ca" }}
    items: [{key: ca.crt, path: ca.crt}] # not the balancer's key
    {{- end }}
{{- end }}{{ end }}
{{- range (get .root.Values .component).volumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* Helm reads numbers as floats, and would print a million as 1e+06. */}}
{{- define "reparto.value" -}}
{{ if kindIs "float64" . }}{{ toJson . }}{{ else }}{{ . }}{{ end }}
{{- end }}

{{/* An image without its tag and digest. */}}
{{- define "reparto.repository" -}}
{{ regexReplaceAll "(:[^:/@]+)?(@.+)?$" . "" }}
{{- end }}

{{/*
The command of the workers, as JSON; null: that of their image. Reparto's own image gets "worker".
In an image that inherits Reparto's command, REPARTO_WORKER_POD makes that command start a worker.
*/}}
{{- define "reparto.workerCommand" -}}
{{- $w := .Values.worker }}
{{- $repository := include "reparto.repository" (default .Values.image $w.image) }}
{{- $ours := eq $repository (include "reparto.repository" .Values.image) }}
{{- if $w.command }}{{ toJson $w.command }}{{ else if $ours }}["worker"]{{ else }}null{{ end }}
{{- end }}
