{{/*
Kubernetes refuses any change of a StatefulSet's volumeClaimTemplates. These templates look at what is
installed, so that an upgrade never needs one. Without a cluster, as in "helm template", they find nothing.
*/}}

{{/* The name of the StatefulSet. It changes with the store, so that Helm replaces the object. */}}
{{- define "reparto.balancers" -}}
{{- $store := .Values.balancer.store }}
{{- $other := print .Release.Name "-" $store }}
{{- $first := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $second := lookup "apps/v1" "StatefulSet" .Release.Namespace $other }}
{{- $changes := and $first (ne (hasKey $first.spec "volumeClaimTemplates") (eq $store "volume")) }}
{{- $changed := eq .Release.Name (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $second) }}
{{- if or $changes $changed }}{{ $other }}{{ else }}{{ .Release.Name }}{{ end }}
{{- end }}

{{/* The spec of a volume claim, for a storageClass and a size. */}}
{{- define "reparto.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources: {requests: {storage: {{ quote .size }}}}
{{- end }}

{{/* The bytes of a quantity such as 10Gi. */}}
{{- define "reparto.bytes" -}}
{{- $unit := regexFind "[A-Za-z]*$" . }}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 }}
{{- mulf (trimSuffix $unit .) (get $units $unit) | int64 }}
{{- end }}

{{/*
The volume, as JSON: the name of its claim, the StatefulSet's "template", the "claim" if the release
owns that, and a "problem" if it can't get the size in the values.
*/}}
{{- define "reparto.volume" -}}
{{- $namespace := .Release.Namespace }}
{{- $set := include "reparto.balancers" . }}
{{- $size := dig "volume" "size" "10Gi" .Values.balancer }}
{{- $class := dig "volume" "storageClass" "" .Values.balancer }}
{{- $bytes := include "reparto.bytes" $size | int64 }}
{{- if le $bytes 0 }}{{ fail (printf "balancer.volume.size is %q: give a size such as 10Gi" $size) }}{{ end }}
{{- $name := print "data-" $set "-0" }}
{{- $template := dict "size" $size "storageClass" $class }}
{{- $claim := deepCopy $template }}
{{- $problem := "" }}
{{- range lookup "apps/v1" "StatefulSet" $namespace $set | dig "spec" "volumeClaimTemplates" list }}
  {{- if ne $class (default "" .spec.storageClassName) }}
    {{- fail "balancer.volume.storageClass has changed, but a volume keeps its class: restore a backup into a new release" }}
  {{- end }}
  {{- $_ := set $template "size" .spec.resources.requests.storage }}
{{- end }}
{{- $claims := lookup "v1" "PersistentVolumeClaim" $namespace "" }}
{{- $owned := not (empty $claims) }}
{{- range $claims.items }}{{ if eq .metadata.name $name }}
  {{- $owned = eq $.Release.Name (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) }}
  {{- $claim = dict "size" .spec.resources.requests.storage "storageClass" .spec.storageClassName }}
  {{- $has := include "reparto.bytes" $claim.size | int64 }}
  {{- if eq $has $bytes }}
  {{- else if gt $has $bytes }}
    {{- $problem = "a volume can't shrink." }}
  {{- else if not $owned }}
    {{- $patch := dict "spec" (dict "resources" (dict "requests" (dict "storage" $size))) | toJson }}
    {{- $problem = printf "Helm does not own it. Run:\n  kubectl patch pvc %s --namespace %s --patch '%s'" $name $namespace $patch }}
  {{- else if ne (dig "status" "phase" "" .) "Bound" }}
    {{- $problem = "it is not bound yet. Upgrade again when it is." }}
  {{- else if not (and $claim.storageClass (lookup "storage.k8s.io/v1" "StorageClass" "" $claim.storageClass).allowVolumeExpansion) }}
    {{- $problem = "its storage class does not allow expansion." }}
  {{- else }}
    {{- $_ := set $claim "size" $size }}
  {{- end }}
{{- end }}{{ end }}
{{- dict "name" $name "template" $template "claim" (and $owned $claim) "problem" $problem | toJson }}
{{- end }}
