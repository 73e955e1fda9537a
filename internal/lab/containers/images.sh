# shellcheck shell=bash
# Our image, and stand-ins for those of other makers. A stand-in has the real program from Debian, conda-forge or Go's
# modules. It starts as the real image does, as far as the compose files depend on that.

# begin_image starts a new root directory in $image, with a shell.
begin_image() {
  image=$tmp/image
  rm -rf "$image"
  mkdir -p "$image"/{etc/ssl/certs,root,usr/{bin,sbin,lib,lib64,local/bin},var/lib}
  mkdir -m 1777 "$image"/{,var/}tmp
  ln -s usr/{bin,sbin,lib,lib64} "$image"
  printf '%s\n' root:x:0:0::/root:/bin/sh server:x:999:999::/tmp:/bin/sh >"$image/etc/passwd"
  printf '%s\n' root:x:0: server:x:999: >"$image/etc/group"
  add /bin/busybox
  chroot "$image" /bin/busybox --install -s /usr/bin
}

# add PATH... copies files and directories into the image, with the libraries that they need.
add() {
  tar -c --hard-dereference -P "$@" | tar -x -C "$image" --keep-directory-symlink 2>/dev/null
  { find "$@" -type f \( -perm -100 -o -name '*.so' \) ! -name 'llvmjit*' -exec ldd {} + 2>/dev/null || true; } |
    awk '/^\t/ && $(NF - 1) ~ /^\// { print $(NF - 1) }' | sort -u |
    while read -r library; do install -D "$library" "$image$library"; done
}

# entrypoint copies its input into the image, as the script /entrypoint.
entrypoint() { { printf '#!/bin/sh\nset -e\n' && cat; } | install /dev/stdin "$image/entrypoint"; }

# end_image NAME INSTRUCTION... imports the image.
end_image() {
  local instruction changes=(--change 'ENV PATH=/usr/local/bin:/usr/bin:/usr/sbin')
  for instruction in "${@:2}"; do changes+=(--change "$instruction"); done
  tar -c -C "$image" . | podman import --quiet "${changes[@]}" - "$1" >/dev/null
}

# named SERVICE FILE prints the full name of the service's image in a compose file.
named() {
  docker-compose --file "$root/deploy/$2" config --format json |
    jq -r --arg service "$1" '.services[$service].image | "docker.io/" + (if contains("/") then . else "library/" + . end)'
}

import_debian() {
  begin_image
  end_image docker.io/library/debian:stable-slim
}

# The build mounts this machine's Go, with its caches.
import_golang() {
  begin_image
  add /etc/ssl/certs/ca-certificates.crt
  end_image docker.io/library/golang:1.27 'ENV PATH=/usr/local/go/bin:/usr/bin' 'ENV GOPROXY=off'
}

import_postgres() {
  local home
  home=$(find /usr/lib/postgresql -name initdb | sort -V | tail -n 1 | xargs dirname | xargs dirname)
  begin_image
  add "$home"/{bin,lib/{plpgsql,dict_snowball}.so} "/usr/share/postgresql/${home##*/}" /usr/share/zoneinfo
  install -d -m 700 -o 999 -g 999 "$image/var/lib/postgresql/data" "$image/var/run/postgresql"
  entrypoint <<'END'
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  echo "$POSTGRES_PASSWORD" >/tmp/password
  initdb --username "$POSTGRES_USER" --pwfile /tmp/password --auth trust --encoding UTF8 --no-sync
  echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
  echo "CREATE DATABASE $POSTGRES_USER" | postgres --single postgres
fi
exec postgres -c listen_addresses='*'
END
  end_image "$(named postgres compose-shared.yaml)" "ENV PATH=$home/bin:/usr/bin" 'ENV PGDATA=/var/lib/postgresql/data' \
    'USER 999:999' 'CMD ["/entrypoint"]'
}

# The stand-in has conda-forge's version, and refuses what RabbitMQ refuses since 4.3.
import_rabbitmq() {
  begin_image
  add "$rabbitmq"/lib/{erlang,rabbitmq}
  install -d -o 999 -g 999 "$image/var/lib/rabbitmq"
  entrypoint <<'END'
printf 'deprecated_features.permit.%s = false\n' transient_nonexcl_queues global_qos queue_master_locator >/tmp/rabbitmq.conf
export HOME=/var/lib/rabbitmq RABBITMQ_MNESIA_BASE=/var/lib/rabbitmq/mnesia RABBITMQ_CONFIG_FILE=/tmp/rabbitmq.conf
export RABBITMQ_LOGS=- RABBITMQ_LOG_BASE=/tmp RABBITMQ_ENABLED_PLUGINS_FILE=/tmp/plugins
exec rabbitmq-server
END
  end_image "$(named rabbitmq compose-shared.yaml)" "ENV PATH=$rabbitmq/lib/rabbitmq/sbin:$rabbitmq/lib/erlang/bin:/usr/bin" \
    'VOLUME /var/lib/rabbitmq' 'USER 999:999' 'CMD ["/entrypoint"]'
}

import_haproxy() {
  begin_image
  add /usr/sbin/haproxy
  mkdir -p "$image/usr/local/etc/haproxy"
  end_image "$(named proxy compose-shared.yaml)" 'USER 99:99' 'STOPSIGNAL SIGUSR1' \
    'CMD ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]'
}

import_s3() {
  begin_image
  install "$(command -v versitygw)" "$image/usr/bin"
  end_image "$(named s3 compose-shared.yaml)" 'ENTRYPOINT ["versitygw"]'
}

import_prometheus() {
  begin_image
  add /usr/bin/prometheus
  install -d -o 65534 "$image"/{etc,var/lib}/prometheus
  end_image "$(named prometheus compose.yaml)" 'USER 65534:65534' 'ENTRYPOINT ["prometheus"]'
}

# Neither Debian nor conda-forge has Grafana. The stand-in only lets a check read the files that Grafana would get.
import_grafana() {
  begin_image
  mkdir -p "$image"/etc/grafana/provisioning/{dashboards,datasources}
  entrypoint <<<'trap exit TERM; sleep 3600 & wait'
  end_image "$(named grafana compose.yaml)" 'USER 472:0' 'CMD ["/entrypoint"]'
}

# build_image builds the image, and copies its programs to $tmp/bin under the names that "make install" gives them.
build_image() {
  step 'the image'
  import_golang
  limit=1800 podman build --quiet --format docker --layers=false --network none --pull-never \
    --volume "$(go env GOROOT):/usr/local/go:ro" --volume "$(go env GOMODCACHE):/root/go/pkg/mod:ro" \
    --volume "$(go env GOCACHE):/root/.cache/go-build" --file deploy/Dockerfile --tag docker.io/library/reparto . >/dev/null
  mkdir "$tmp/bin"
  cp -L "$(podman image mount docker.io/library/reparto)"/usr/local/bin/reparto* "$tmp/bin"
  podman image unmount docker.io/library/reparto >/dev/null
  PATH=$tmp/bin:$PATH
}

# build NAME builds an image from the Dockerfile on its input.
build() { podman build --quiet --format docker --pull-never --tag "$1" - >/dev/null; }

# renew_image gives our image a new ID, as the build of a new version does.
renew_image() { printf 'FROM docker.io/library/reparto\nLABEL build=%s\n' "$EPOCHREALTIME" | build docker.io/library/reparto; }
