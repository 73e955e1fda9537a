{{- with .Values.podMonitor }}{{ if .enabled }}
{{- $labels := include "reparto.labels" (dict "root" $ "component" "balancer") }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $.Release.Name }}
  labels: {{ merge (fromYaml $labels) (default dict .labels) | toJson }}
spec:
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      interval: {{ default "15s" .interval }}
      {{- with $.Values.tlsSecret }}
      scheme: https
      # Prometheus calls a pod by its address, which the certificate lacks.
      tlsConfig:
        serverName: {{ quote $.Release.Name }}
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
      {{- end }}
      {{- with .tokenSecret }}
      authorization:
        credentials: {name: {{ quote . }}, key: token}
      {{- end }}
{{- end }}{{ end }}
