# shellcheck shell=bash
# A Podman that shares nothing with that of the machine, and a "docker" that leads to it.

# isolate hides the machine's files that Podman or the manual's commands would change, and its resolver.
isolate() {
  local directory
  for directory in /etc /var/lib; do
    mkdir -p "$tmp/changes$directory"/{upper,work}
    mount -t overlay overlay "$directory" \
      -o "lowerdir=$directory,upperdir=$tmp/changes$directory/upper,workdir=$tmp/changes$directory/work" ||
      cannot_start 'the temporary directory takes no overlay'
  done
  mount -t tmpfs -o mode=755 tmpfs /run
  mount -t tmpfs tmpfs /dev/shm
  rm -rf /etc/containers/{containers.conf*,storage.conf} /etc/resolv.conf /etc/reparto
  # Nothing answers at this address. In place of 127.0.0.1, Podman would give its containers public resolvers.
  ip link set lo up
  ip address add 10.99.0.1 dev lo
  echo 'nameserver 10.99.0.1' >/etc/resolv.conf
  # A bridge may get a new hardware address with each container. The others would lose their resolver for a minute.
  echo 1 >/proc/sys/net/ipv4/conf/default/arp_notify
  echo '127.0.0.1 localhost s3.localhost' >/etc/hosts
  # The machine's settings must not reach the containers or the commands.
  unset "${!REPARTO_@}" "${!COMPOSE_@}" "${!DOCKER_@}" "${!CONTAINER@}" CERTIFICATES {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
}

cannot_start() { echo "NOT CHECKED: containers can't start here: $*" && exit 0; }

start_engine() {
  export CONTAINERS_CONF=$tmp/containers.conf CONTAINERS_STORAGE_CONF=$tmp/storage.conf TMPDIR=$tmp
  export DOCKER_HOST=unix:///run/podman.sock DOCKER_CONFIG=$tmp/docker COMPOSE_PROGRESS=quiet
  cat >"$CONTAINERS_STORAGE_CONF" <<END
[storage]
driver = "overlay"
graphroot = "$tmp/storage"
runroot = "/run/storage"
END
  cat >"$CONTAINERS_CONF" <<END
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
base_hosts_file = "none" # as in Docker
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "netavark"
network_config_dir = "$tmp/networks"
END
  mkdir "$DOCKER_CONFIG"
  echo '{}' >"$DOCKER_CONFIG/config.json"
  import_debian
  podman run --rm docker.io/library/debian:stable-slim true || cannot_start 'Podman fails'
  command podman system service --time 0 "$DOCKER_HOST" 2>"$tmp/service.log" &
  eventually test -S /run/podman.sock
  run_health_checks &>/dev/null &
}

# run_health_checks does the work of the timers that Podman has only under systemd.
run_health_checks() {
  local container
  while sleep 1; do
    for container in $(curl -s --unix-socket /run/podman.sock -G localhost/containers/json \
      --data-urlencode 'filters={"health":["starting","unhealthy"]}' | grep -oP '"Id":"\K\w+'); do
      podman healthcheck run "$container" || true
    done
  done
}

podman() { timeout "${limit:-180}" podman "$@"; }

# docker runs the manual's "docker compose". Compose builds only with Docker's engine, so Podman has built the image.
docker() {
  [ "$1" = compose ] || { echo "no stand-in for: docker $*" >&2 && return 1; }
  if [ "$2" = build ]; then
    renew_image
  else
    local words=("${@:2}")
    timeout 240 docker-compose "${words[@]/#--build/--no-build}"
  fi
}

print_logs() {
  local container
  for container in $(podman ps --all --format '{{.Names}}'); do
    echo "--- the log of $container ends with:"
    podman logs --tail 15 "$container" 2>&1 | cut -c 1-300 || true
  done
}

remove_containers() {
  podman rm --all --force --time 0 &>/dev/null # it complains that there are no timers
  podman volume rm --all >/dev/null
}
