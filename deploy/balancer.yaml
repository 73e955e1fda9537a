# A balancer that accepts connections from other machines. The keys are the names of the
# balancer's flags. Keys that are missing here have their defaults.
#
# "balancer --print-config" shows the effective settings, and docs/reference/flags.md
# explains them. "systemctl reload" (SIGHUP) makes the balancer read this file again, and
# applies changes of limits and of the log level.
grpc: 0.0.0.0:9090
tls-cert: /etc/reparto/balancer.pem
tls-key: /etc/reparto/balancer.key
auth: /etc/reparto/auth.yaml

store: file:/var/lib/reparto
drain-timeout: 30s
# With several balancers behind a proxy: keep serving until the proxy has noticed the stop.
#shutdown-delay: 5s

# For background jobs: retry for about 8 hours, and keep failures for a week. The defaults
# suit remote calls.
max-attempts: 20
backoff: 1s
max-backoff: 1h
failed-retention: 7d

# Ports for the text protocol, open only to programs on this machine. '' turns a port off.
legacy-clients: localhost:8888
legacy-workers: localhost:8889

# The maximum number of queued tasks: in total, and for one function.
max-queued-tasks: 1000000
max-function-queued-tasks: 100000

log: json
log-level: info
