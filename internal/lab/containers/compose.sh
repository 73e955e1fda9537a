# shellcheck shell=bash
# What the checks of both compose files share. The command line reaches the containers at localhost:9090.

# inspect SERVICE FORMAT prints a line about each container of the service.
inspect() { docker compose ps --all --quiet "$1" | xargs podman inspect --format "$2"; }

# has_workers ADDRESS succeeds if the balancer there has both workers.
has_workers() { [ "$(reparto workers --balancer "$1" --output json | grep -c worker_id)" = 2 ]; }

# begin_jobs NAME enqueues six jobs that end within a drain, and returns once they have started.
begin_jobs() {
  printf '%s\n' "$1"-{1..6} | xargs -P 6 -I ID reparto enqueue --id ID sleep 20s >/dev/null
  eventually have_started "$1"-{1..6}
}
have_started() { reparto get --output json "$@" | jq --exit-status --slurp 'all(.attempt > 0)'; }

# repeated NAME waits for the jobs with that prefix, and prints how many of them have started more than once.
repeated() {
  listed "$1-.*" >ids &&
    timeout 120 reparto wait - <ids >/dev/null &&
    reparto get --output json - <ids | jq --slurp 'map(select(.attempt != 1)) | length'
}

# keep_enqueuing enqueues a job of 8 s each second until the file "deployed" exists. It logs each exit code.
keep_enqueuing() {
  local i
  for i in {1..300}; do
    [ ! -e deployed ] || return 0
    if REPARTO_CONNECT_TIMEOUT=60s reparto enqueue --id "load-$i" sleep 8s >/dev/null; then echo accepted; else echo refused; fi
    sleep 1
  done >enqueues
}

# check_deploy TEXT SERVICE... follows the recipe with that text under load. It must replace these services.
check_deploy() {
  local service before load
  before=$(docker compose ps --quiet)
  begin_jobs load-first
  keep_enqueuing &
  load=$!
  follow operate/deploys.md "$1"
  touch deployed
  wait $load
  for service in "${@:2}"; do
    expect "a deploy replaces $service" new age "$service" "$before"
  done
  expect "a deploy refuses none of $(wc -l <enqueues) enqueues" accepted sort -u enqueues
  expect 'a deploy repeats no job' 0 repeated load
}
age() { if inspect "$1" '{{.Id}}' | grep -qF "$2"; then echo old; else echo new; fi; }

# check_stop stops all containers while jobs run, as the manual asks before a reboot.
check_stop() {
  begin_jobs stop
  docker compose stop
  docker compose start
  eventually reparto health
  expect 'stopping all containers repeats no job' 0 repeated stop
}

# check_restore BACKUP RESTORE follows the recipes with these texts.
check_restore() {
  reparto run --id kept sum 1,2 >/dev/null
  follow operate/backup.md "$1"
  reparto delete kept >/dev/null
  reparto run --id later sum 1 >/dev/null
  follow operate/backup.md "$2"
  eventually reparto get kept
  expect 'a restore brings back the tasks of the backup' kept listed 'kept|later'
  expect 'tasks run after a restore' 7 timeout 120 reparto run sum 3,4
}
listed() { reparto list --limit 0 --output json | jq -r .task_id | grep -xE "$1"; }
