{{- $b := .Values.balancer }}
{{- $name := .Release.Name }}
{{- $labels := include "reparto.labels" (dict "root" . "component" "balancer") }}
{{- $several := gt (int $b.replicas) 1 }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tlsSecret) }}
{{- $secrets := dict "config" $b.secret "auth" $b.authSecret "aws" $b.blobsSecret "tls" .Values.tlsSecret }}
{{- /* Until the Service has forgotten a pod, the pod should serve. A single one has no substitute. */}}
{{- $preStop := ternary 5 0 $several }}
{{- if and $several (eq $b.store "volume") }}
{{- fail "balancer.replicas is above 1, but each balancer would have its own tasks: set balancer.store to postgres" }}
{{- else if and (eq $b.store "postgres") (not $b.secret) }}
{{- fail "balancer.store is postgres: name a Secret with its URL in balancer.secret" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  # A pod keeps its name, so a balancer takes back its tasks after a restart.
  serviceName: {{ $name }}-balancers
  replicas: {{ int $b.replicas }}
  podManagementPolicy: Parallel
  {{- if $several }}
  # Workers find a new balancer by DNS before the next one stops.
  minReadySeconds: 40
  {{- end }}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/scheme: {{ lower $scheme }}}
    spec:
      {{- include "reparto.pod" . | nindent 6 }}
      {{- with $b.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add $preStop $b.drainSeconds 15 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- $labels | nindent 14 }}
      containers:
        - name: balancer
          image: {{ quote .Values.image }}
          command:
            - balancer
            - --grpc=0.0.0.0:9090
            - --http=0.0.0.0:8080
            - --http-host={{ $name }}.{{ .Release.Namespace }}
            - --http-host={{ $name }}.{{ .Release.Namespace }}.svc
            - --http-host={{ $name }}.{{ .Release.Namespace }}.svc.cluster.local
            - --legacy-clients=
            - --legacy-workers=
            - --log=json
            - --drain-timeout={{ int $b.drainSeconds }}s
            {{- if eq $b.store "volume" }}
            - --store=file:/data/store
            {{- end }}
            {{- if $b.secret }}
            - --config=/etc/reparto/config/balancer.yaml
            {{- end }}
            {{- if $b.authSecret }}
            - --auth=/etc/reparto/auth/auth.yaml
            {{- end }}
            {{- if .Values.tlsSecret }}
            - --tls-cert=/etc/reparto/tls/tls.crt
            - --tls-key=/etc/reparto/tls/tls.key
            - --http-tls
            {{- else }}
            - --insecure
            {{- end }}
            {{- with $b.blobs }}
            - {{ print "--blobs=" . | quote }}
            {{- end }}
            {{- range $flag, $values := $b.flags }}{{ range ternary $values (list $values) (kindIs "slice" $values) }}
            - {{ print "--" $flag "=" (include "reparto.value" .) | quote }}
            {{- end }}{{ end }}
          {{- if $b.blobsSecret }}
          env: [{name: AWS_SHARED_CREDENTIALS_FILE, value: /etc/reparto/aws/credentials}]
          {{- end }}
          ports:
            - {name: grpc, containerPort: 9090}
            - {name: http, containerPort: 8080}
          # /healthz answers while the balancer drains; /readyz does not, nor while its store fails.
          startupProbe: {httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 300}
          livenessProbe: {httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 2}
          {{- if $preStop }}
          lifecycle: {preStop: {sleep: {seconds: {{ $preStop }}}}}
          {{- end }}
          resources: {{ toJson $b.resources }}
          {{- include "reparto.container" . | nindent 10 }}
          volumeMounts:
            {{- include "reparto.mounts" $secrets | nindent 12 }}
            {{- if eq $b.store "volume" }}
            - {name: data, mountPath: /data}
            {{- end }}
      volumes: {{- include "reparto.volumes" $secrets | nindent 8 }}
  {{- if eq $b.store "volume" }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $b.volume.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ quote $b.volume.size }}}}
  {{- end }}
---
# For clients: any balancer that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  selector: {{- $labels | nindent 4 }}
  ports:
    - {name: grpc, port: 9090, targetPort: grpc}
    - {name: http, port: 8080, targetPort: http}
---
# For workers: an address for each balancer, also while it drains or its store fails.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-balancers
  labels: {{- $labels | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    - {name: grpc, port: 9090, targetPort: grpc}
{{- if $several }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
{{- end }}
