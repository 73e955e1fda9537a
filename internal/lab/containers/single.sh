# shellcheck shell=bash
# Checks deploy/compose.yaml.

check_single() {
  step compose.yaml
  import_prometheus
  import_grafana
  follow start/containers.md COMPOSE_FILE=deploy/compose.yaml >answer </dev/null
  expect 'the first task of the manual' 6 cat answer
  expect 'a call by HTTP' 3 curl --data 1,2 localhost:8080/v1/functions/sum
  expect 'Prometheus reads the balancer' '' eventually prints 1 scraped
  expect 'Grafana can read the dashboard at the path of its provider' reparto provisioned

  eventually has_workers localhost:9090
  check_deploy '--wait balancer' balancer worker
  check_stop
  check_restore 'exec -T balancer reparto store checkpoint' 'import /data/store'
  expect 'a restore keeps the old store' store.old/LOCK ls store.old/LOCK
}

scraped() {
  docker compose exec -T prometheus wget -q -O - 'localhost:9090/api/v1/query?query=up' | jq -r '.data.result[].value[1]'
}

provisioned() {
  docker compose exec -T grafana sh -c 'cat $(sed -n "s/.*path: \([^}]*\).*/\1/p" /etc/grafana/provisioning/dashboards/*)/*.json' |
    jq -r .uid
}
