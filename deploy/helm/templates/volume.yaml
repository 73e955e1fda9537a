{{- if eq .Values.balancer.store "volume" }}
{{- $volume := include "reparto.volume" . | fromJson }}
{{- with $volume.claim }}
# The StatefulSet would create this claim too, but could never enlarge it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $volume.name }}
  labels: {{- include "reparto.labels" (dict "root" $ "component" "balancer") | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "reparto.claimSpec" . | nindent 2 }}
{{- end }}
{{- end }}
