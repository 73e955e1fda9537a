# shellcheck shell=bash
# Checks deploy/compose-shared.yaml, without TLS and with it.

check_shared() {
  step compose-shared.yaml
  import_postgres
  import_rabbitmq
  import_haproxy
  import_s3

  export REPARTO_HTTP_ORIGIN=http://localhost:5500
  follow start/installing.md COMPOSE_FILE=deploy/compose-shared.yaml
  await_cluster
  expect "the manual's calls by gRPC and by HTTP" '6 6' follow start/installing.md 'curl --data'
  check_clients http://localhost:9090
  check_link
  check_deploy 'balancer-a balancer-b' balancer-a balancer-b worker
  check_stop
  check_restore pg_dump pg_restore

  step compose-shared-tls.yaml
  docker compose down
  follow operate/tls.md 'issue()' 2>/dev/null
  follow start/installing.md 'issue balancer' 2>/dev/null
  follow start/installing.md compose-shared-tls.yaml
  export REPARTO_TLS_CA=ca.pem CURL_CA_BUNDLE=ca.pem
  await_cluster
  expect "the manual's calls with TLS" '6 6' follow start/installing.md 'curl --cacert'
  check_clients https://localhost:9090
  expect 'a balancer with TLS becomes healthy' '' eventually prints healthy inspect balancer-a '{{.State.Health.Status}}'
}

# at BALANCER ARGUMENT... runs the command line in that balancer's container.
at() { docker compose exec -T "$1" reparto "${@:2}"; }
is_ready() { [ "$(at "$1" workers --output json | grep -c worker_id)" = 2 ] && at "$1" nodes | grep -w connected; }

await_cluster() {
  eventually is_ready balancer-a
  eventually is_ready balancer-b
  eventually reparto health
}

# check_clients URL calls through the proxy, in the ways of web pages and phones, and with a large payload.
check_clients() {
  local submit=$1/reparto.v1.TaskService/Submit
  expect 'Connect with JSON' 3 connect --http1.1 "$submit"
  expect 'Connect with JSON over HTTP/2' 3 connect --http2-prior-knowledge "$submit"
  expect 'gRPC-Web' 1003 grpc_web "$submit"
  expect "a web page's origin is allowed" "$REPARTO_HTTP_ORIGIN" preflight "$submit"
  expect 'a payload of 20 MB' '' echo_large
}

request() { curl --fail "$@"; }
connect() { request --json '{"function": "sum", "text": "1,2"}' "$@" | jq -r .text; }

grpc_web() {
  # A frame of 34 bytes.
  printf '\0\0\0\0\42{"function":"sum","text":"1000,3"}' |
    request --header 'content-type: application/grpc-web+json' --data-binary @- "$1" |
    grep -aoP '"text": ?"\K\d+'
}

preflight() {
  request --request OPTIONS --header "Origin: $REPARTO_HTTP_ORIGIN" --header 'Access-Control-Request-Method: POST' \
    --write-out '%header{access-control-allow-origin}' "$1"
}

echo_large() {
  rm -f large.copy
  recipe start/installing.md large.copy | timeout 90 bash -e && cmp large large.copy
}

# check_link sends a task to a balancer that can run it only through RabbitMQ. The worker has an image of the user's.
check_link() {
  local worker
  recipe guides/exec.md 'COPY --from=reparto' | build own-worker
  worker=$(podman run --detach --network reparto-shared_default --env REPARTO_BALANCER=balancer-b:9090 --env REPARTO_INSECURE=true own-worker)
  expect "a task runs at the other balancer's worker" HELLO at balancer-a submit --timeout 60s shout hello
  podman rm --force --time 0 "$worker" >/dev/null
}
