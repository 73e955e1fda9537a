# shellcheck shell=bash
# Checks deploy/compose.yaml.

check_single() {
  step compose.yaml
  check_names
  import_prometheus
  import_grafana
  follow start/installing.md COMPOSE_FILE=deploy/compose.yaml >answer </dev/null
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

# check_names checks the names of the image's programs.
check_names() {
  local name container
  expect 'the image has two programs' 2 count_programs
  for name in adapter amqp balancer outbox worker; do
    expect "$name has both its names" "$name reparto-$name" names_of "$name" "reparto-$name"
  done
  expect 'the command line has both its names' 'client reparto' names_of client reparto

  printf '%s\n' 'FROM debian:stable-slim' 'COPY --from=reparto /usr/local/bin/reparto-balancer /usr/local/bin/' |
    build own-balancer
  expect 'one name can be copied out alone' '' eval 'podman run --rm own-balancer reparto-balancer --help | grep -- --store >/dev/null'

  container=$(podman run --detach reparto reparto balancer)
  expect 'the health check knows "reparto balancer" as a balancer' SERVING \
    podman exec "$container" client health --connect-timeout 1m --if-process balancer
  podman rm --force --time 0 "$container" >/dev/null
}

count_programs() {
  stat --format %i "$(podman image mount docker.io/library/reparto)"/usr/local/bin/* | sort -u | wc -l
  podman image unmount docker.io/library/reparto >/dev/null
}

# names_of PROGRAM... prints the name with which each program of the image begins its version.
names_of() {
  local program
  for program; do podman run --rm reparto "$program" --version | cut -d ' ' -f 1; done
}

scraped() {
  docker compose exec -T prometheus wget -q -O - 'localhost:9090/api/v1/query?query=up' | jq -r '.data.result[].value[1]'
}

provisioned() {
  docker compose exec -T grafana sh -c 'cat $(sed -n "s/.*path: \([^}]*\).*/\1/p" /etc/grafana/provisioning/dashboards/*)/*.json' |
    jq -r .uid
}
