{{- range $component, $own := pick .Values "balancer" "worker" }}
{{- if and (dig "enabled" true $own) (dig "serviceAccount" "create" false $own) }}
{{- $workload := dict "root" $ "component" $component }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "reparto.account" $workload | quote }}
  labels: {{- include "reparto.labels" $workload | nindent 4 }}
  annotations: {{ default dict $own.serviceAccount.annotations | toJson }}
{{- end }}
{{- end }}
