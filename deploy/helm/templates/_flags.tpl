{{/* Until the Service has forgotten a pod, the pod should serve. A single one has no substitute. */}}
{{- define "reparto.shutdownSeconds" -}}
{{- ternary 5 0 (gt (int .Values.balancer.replicas) 1) }}
{{- end }}

{{/* The flags that the chart gives a balancer, as a YAML list. */}}
{{- define "reparto.ownFlags" -}}
{{- $b := .Values.balancer }}
{{- $host := print .Release.Name "." .Release.Namespace }}
- --grpc=0.0.0.0:9090
- --http=0.0.0.0:8080
- --http-host={{ $host }}
- --http-host={{ $host }}.svc
- --http-host={{ $host }}.svc.cluster.local
- --legacy-clients=
- --legacy-workers=
- --log=json
{{- with include "reparto.shutdownSeconds" . | int }}
- --shutdown-delay={{ . }}s
{{- end }}
- --drain-timeout={{ default 30 $b.drainSeconds | int }}s
{{- if eq $b.store "volume" }}
- --store=file:/data/store
{{- end }}
{{- if $b.secret }}
- --config=/etc/reparto/config/balancer.yaml
{{- end }}
{{- if or (not $b.secret) (gt (int $b.replicas) 1) }}
# The cluster's DNS may hide a new pod's address from workers for 30 s.
- --claim-window=45s
{{- end }}
{{- if $b.authSecret }}
- --auth=/etc/reparto/auth/auth.yaml
{{- end }}
{{- if .Values.tlsSecret }}
- --tls-cert=/etc/reparto/tls/tls.crt
- --tls-key=/etc/reparto/tls/tls.key
- --http-tls
{{- end }}
{{- with $b.outbox }}
{{- if ne $b.store "postgres" }}{{ fail "balancer.outbox needs balancer.store postgres" }}{{ end }}
{{- if and $b.authSecret (kindIs "bool" .) }}
{{- fail "with balancer.authSecret, balancer.outbox must name the principal of your application" }}
{{- end }}
- {{ print "--outbox=" . | quote }}
{{- end }}
{{- with $b.blobs }}
- {{ print "--blobs=" . | quote }}
{{- end }}
{{- end }}

{{/* A flag would override its variable, so the chart leaves out those that balancer.env sets. */}}
{{- define "reparto.command" -}}
{{- include "reparto.checkAccess" . -}}
- balancer
{{- $variables := list }}
{{- range .Values.balancer.env }}{{ $variables = append $variables .name }}{{ end }}
{{- range include "reparto.ownFlags" . | fromYamlArray }}
{{- if not (has (regexFind "[a-z][a-z-]*" . | replace "-" "_" | upper | print "REPARTO_") $variables) }}
- {{ toYaml . }}
{{- end }}
{{- end }}
{{- range $flag, $values := .Values.balancer.flags }}{{ range ternary $values (list $values) (kindIs "slice" $values) }}
{{- if not (kindIs "invalid" .) }}
- {{ print "--" $flag "=" (include "reparto.value" .) | quote }}
{{- end }}
{{- end }}{{ end }}
{{- end }}

{{/* A balancer exits unless it has TLS and a login, or --insecure. Failing here stops an upgrade before it replaces one. */}}
{{- define "reparto.checkAccess" -}}
{{- $b := .Values.balancer }}
{{- $given := dict "auth" $b.authSecret }}
{{- range $b.env }}
{{- $_ := set $given (trimPrefix "REPARTO_" .name | lower | replace "_" "-") (default .valueFrom .value) }}
{{- end }}
{{- range $flag, $value := $b.flags }}{{ if not (kindIs "invalid" $value) }}{{ $_ := set $given $flag $value }}{{ end }}{{ end }}
{{- $certificates := and (get $given "tls-client-ca") (ne (get $given "tls-client-auth" | toString) "optional") }}
{{- $yes := list "true" "yes" "on" "1" }}
{{- $encrypted := and .Values.tlsSecret (has (dig "http-tls" true $given | toString | lower) $yes) }}
{{- $closed := and $encrypted (or $given.auth $certificates) }}
{{- if not (or $closed (has (toString $given.insecure | lower) $yes)) }}
{{- fail "without TLS and a login, every pod could read and do everything: name Secrets in tlsSecret and balancer.authSecret, or allow it with --set balancer.flags.insecure=true; see docs/operate/kubernetes.md" }}
{{- end }}
{{- end }}
