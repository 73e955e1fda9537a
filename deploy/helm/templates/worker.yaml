{{- $w := .Values.worker }}
{{- if $w.enabled }}
{{- $name := .Release.Name }}
{{- $labels := include "reparto.labels" (dict "root" . "component" "worker") }}
{{- $secrets := dict "token" $w.tokenSecret "ca" .Values.tlsSecret }}
{{- if and .Values.balancer.authSecret (not $w.tokenSecret) }}
{{- fail "the balancer identifies its callers: name a Secret with the worker's token in worker.tokenSecret" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-worker
  labels: {{- $labels | nindent 4 }}
spec:
  {{- if not $w.autoscaling.enabled }}
  replicas: {{ int $w.replicas }}
  {{- end }}
  # A worker opens no port, so it has no probe. By then it has connected.
  minReadySeconds: 5
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      {{- include "reparto.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $w.drainSeconds 15 }}
      containers:
        - name: worker
          image: {{ default .Values.image $w.image | quote }}
          command: {{ toJson $w.command }}
          env:
            - {name: REPARTO_BALANCER, value: "{{ $name }}-balancers:9090"}
            - {name: REPARTO_ALL_ADDRESSES, value: "true"}
            - {name: REPARTO_SLOTS, value: "{{ int $w.slots }}"}
            - {name: REPARTO_DRAIN_TIMEOUT, value: "{{ int $w.drainSeconds }}s"}
            {{- if .Values.tlsSecret }}
            - {name: REPARTO_TLS_CA, value: /etc/reparto/ca/ca.crt}
            - {name: REPARTO_TLS_SERVER_NAME, value: {{ quote $name }}}
            {{- else }}
            - {name: REPARTO_INSECURE, value: "true"}
            {{- end }}
            {{- if $w.tokenSecret }}
            - {name: REPARTO_TOKEN_FILE, value: /etc/reparto/token/token}
            {{- end }}
            {{- range $w.env }}
            - {{ toJson . }}
            {{- end }}
          resources: {{ toJson $w.resources }}
          {{- include "reparto.container" . | nindent 10 }}
          volumeMounts: {{- include "reparto.mounts" $secrets | nindent 12 }}
      volumes: {{- include "reparto.volumes" $secrets | nindent 8 }}
{{- with $w.autoscaling }}{{ if .enabled }}
{{- if not .functions }}{{ fail "list the functions that the worker offers in worker.autoscaling.functions" }}{{ end }}
{{- $balancers := default (printf `namespace="%s",pod=~"%s-[0-9]+"` $.Release.Namespace $name) .selector }}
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
  maxReplicaCount: {{ int .maxReplicas }}
  pollingInterval: 10
  cooldownPeriod: {{ int .cooldownSeconds }}
  triggers:
    - type: prometheus
      metadata:
        serverAddress: {{ quote .prometheus }}
        # One worker for so many tasks. More workers don't help tasks that wait for a limit.
        threshold: "{{ int $w.slots }}"
        # Functions that are not in use count as 0. Balancers that are not scraped are an error.
        ignoreNullValues: "false"
        query: >-
          sum(reparto_queued_tasks{{ $tasks }})
          - (sum(reparto_limited_tasks{{ $tasks }}) or vector(0))
          + sum(reparto_running_tasks{{ $tasks }})
          or 0 * count(reparto_build_info{ {{- $balancers -}} })
{{- end }}{{ end }}
{{- end }}
