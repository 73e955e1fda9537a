{{- $b := .Values.balancer }}
{{- $name := .Release.Name }}
{{- $several := gt (int $b.replicas) 1 }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tlsSecret) }}
{{- $annotations := dict "prometheus.io/scrape" "true" "prometheus.io/port" "8080" "prometheus.io/scheme" (lower $scheme) }}
{{- $env := ternary dict (dict "AWS_SHARED_CREDENTIALS_FILE" "/etc/reparto/aws/credentials") (empty $b.blobsSecret) }}
{{- if $b.caSecret }}{{ $env = set $env "PGSSLROOTCERT" "/etc/reparto/ca/ca.crt" }}{{ end }}
{{- $secrets := dict "config" $b.secret "auth" $b.authSecret "aws" $b.blobsSecret "ca" $b.caSecret "tls" .Values.tlsSecret }}
{{- $workload := dict "root" . "component" "balancer" "annotations" $annotations "env" $env "secrets" $secrets }}
{{- $labels := include "reparto.labels" $workload }}
{{- /* A balancer may take its --shutdown-delay twice before it drains. */}}
{{- $delays := mul 2 (include "reparto.shutdownSeconds" .) }}
{{- /*
Workers must find a new balancer by DNS before the next one stops. Older controllers ignore
minReadySeconds under the policy Parallel, which can't be changed, so there a pod gets ready that late.
*/}}
{{- $apart := 40 }}
{{- $knowsMinReady := semverCompare ">=1.34.3-0" .Capabilities.KubeVersion.Version }}
{{- if and $several (eq $b.store "volume") }}
{{- fail "balancer.replicas is above 1, but each balancer would have its own tasks: set balancer.store to postgres" }}
{{- else if and (eq $b.store "postgres") (not $b.secret) }}
{{- fail "balancer.store is postgres: name a Secret with its URL in balancer.secret" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "reparto.balancers" . }}
  labels: {{- $labels | nindent 4 }}
spec:
  # A pod keeps its name, so a balancer continues its running jobs after a restart.
  serviceName: {{ $name }}-balancers
  replicas: {{ default 1 $b.replicas | int }}
  podManagementPolicy: Parallel
  {{- if and $several $knowsMinReady }}
  minReadySeconds: {{ $apart }}
  {{- end }}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata: {{- include "reparto.podMetadata" $workload | nindent 6 }}
    spec:
      {{- include "reparto.pod" $workload | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $delays (default 30 $b.drainSeconds) 15 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- $labels | nindent 14 }}
      containers:
        - name: balancer
          image: {{ quote .Values.image }}
          command: {{- include "reparto.command" . | nindent 12 }}
          ports:
            - {name: grpc, containerPort: 9090}
            - {name: http, containerPort: 8080}
          # /readyz fails while the balancer stops, and while its store fails; /healthz does not.
          startupProbe: {httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 300}
          livenessProbe: {httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
            {{- if and $several (not $knowsMinReady) }}
            initialDelaySeconds: {{ $apart }}
            {{- end }}
          {{- include "reparto.container" $workload | nindent 10 }}
          volumeMounts:
            {{- include "reparto.mounts" $workload | nindent 12 }}
            {{- if eq $b.store "volume" }}
            - {name: data, mountPath: /data}
            {{- end }}
      volumes: {{- include "reparto.volumes" $workload | nindent 8 }}
  {{- if eq $b.store "volume" }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "reparto.claimSpec" (include "reparto.volume" . | fromJson).template | nindent 8 }}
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
