{{- $w := .Values.worker }}
{{- if $w.enabled }}
{{- $name := .Release.Name }}
{{- $drain := default 30 $w.drainSeconds | int }}
{{- $slots := default 8 $w.slots | int }}
{{- range $w.env }}{{ if and (eq .name "REPARTO_SLOTS") (int .value) }}{{ $slots = int .value }}{{ end }}{{ end }}
{{- $env := dict "REPARTO_BALANCER" (print $name "-balancers:9090") "REPARTO_ALL_ADDRESSES" true "REPARTO_SLOTS" $slots "REPARTO_DRAIN_TIMEOUT" (print $drain "s") }}
{{- if .Values.tlsSecret }}
{{- $env = merge $env (dict "REPARTO_TLS_CA" "/etc/reparto/ca/ca.crt" "REPARTO_TLS_SERVER_NAME" $name) }}
{{- else }}
{{- $env = set $env "REPARTO_INSECURE" true }}
{{- end }}
{{- if $w.tokenSecret }}{{ $env = set $env "REPARTO_TOKEN_FILE" "/etc/reparto/token/token" }}{{ end }}
{{- $command := include "reparto.workerCommand" . }}
{{- if eq $command "null" }}{{ $env = set $env "REPARTO_WORKER_POD" true }}{{ end }}
{{- $secrets := dict "token" $w.tokenSecret "ca" .Values.tlsSecret }}
{{- $workload := dict "root" . "component" "worker" "env" $env "secrets" $secrets }}
{{- $labels := include "reparto.labels" $workload }}
{{- if and .Values.balancer.authSecret (not $w.tokenSecret) }}
{{- fail "the balancer identifies its callers: name a Secret with the worker's token in worker.tokenSecret" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-worker
  labels: {{- $labels | nindent 4 }}
spec:
  {{- if not ($w.autoscaling).enabled }}
  replicas: {{ dig "replicas" 1 $w | int }}
  {{- end }}
  # A worker opens no port, so it has no probe. By then it has connected.
  minReadySeconds: 5
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata: {{- include "reparto.podMetadata" $workload | nindent 6 }}
    spec:
      {{- include "reparto.pod" $workload | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $drain 15 }}
      containers:
        - name: worker
          image: {{ default .Values.image $w.image | quote }}
          command: {{ $command }}
          {{- include "reparto.container" $workload | nindent 10 }}
          volumeMounts: {{- include "reparto.mounts" $workload | nindent 12 }}
      volumes: {{- include "reparto.volumes" $workload | nindent 8 }}
{{- with $w.autoscaling }}{{ if .enabled }}
{{- if not .functions }}{{ fail "list the functions that the worker offers in worker.autoscaling.functions" }}{{ end }}
{{- $balancers := default (printf `namespace="%s",pod=~"%s-[0-9]+"` $.Release.Namespace (include "reparto.balancers" $)) .selector }}
{{- $tasks := printf `{%s,function=~"%s"}` $balancers (join "|" .functions | replace "." "[.]") }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: {{ $name }}-worker
  labels: {{- $labels | nindent 4 }}
spec:
  scaleTargetRef: {name: {{ $name }}-worker}
  minReplicaCount: {{ int .minReplicas }}
  maxReplicaCount: {{ default 20 .maxReplicas | int }}
  pollingInterval: 10
  cooldownPeriod: {{ dig "cooldownSeconds" 300 . | int }}
  triggers:
    - type: prometheus
      metadata:
        serverAddress: {{ required "give the URL of Prometheus in worker.autoscaling.prometheus" .prometheus | quote }}
        # A worker offers its slots to each balancer, so the one with the highest demand decides.
        threshold: {{ quote $slots }}
        # Functions that are not in use count as 0. Balancers that are not scraped are an error.
        ignoreNullValues: "false"
        query: >-
          max(sum without (function) (reparto_demand_slots{{ $tasks }}))
          or 0 * count(reparto_build_info{ {{- $balancers -}} })
{{- end }}{{ end }}
{{- end }}
