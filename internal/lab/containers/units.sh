# shellcheck shell=bash
# Checks deploy/systemd under a real systemd, in a container that has this machine's /usr.

# machine SCRIPT runs the script in that container, as root.
machine() { podman exec --env REPARTO_CONNECT_TIMEOUT=60s --workdir /root machine bash -e -o pipefail -c "sudo() { \"\$@\"; }; $1"; }
# machine_follows PAGE TEXT runs commands of the manual there.
machine_follows() { machine "$(recipe "$@" || echo false)"; }

await_boot() { eventually machine 'systemctl is-active multi-user.target'; }

# reboot_machine halts the container's systemd, which stops its units as at a reboot, and starts it again.
reboot_machine() {
  podman stop --time 150 machine >/dev/null
  podman start machine >/dev/null
  await_boot
}

create_machine() {
  begin_image
  cp -R /etc/alternatives /etc/java* /etc/postgresql-common /etc/protocols "$image/etc"
  cp -R deploy "$image/root"
  touch "$image/etc/machine-id" # or systemd would enable every service in /usr
  mkdir -p "$image"/{etc/systemd/system,var/log/journal}
  echo 'passwd: files systemd' >"$image/etc/nsswitch.conf"
  # These would change the kernel's settings, or need a terminal.
  local unit
  for unit in systemd-{binfmt,sysctl,modules-load,random-seed,logind,udevd}.service systemd-journald-audit.socket \
    proc-sys-fs-binfmt_misc.automount sys-kernel-{config,debug,tracing}.mount getty.target; do
    ln -s /dev/null "$image/etc/systemd/system/$unit"
  done
  end_image localhost/machine
  podman run --detach --name machine --hostname machine --network none --systemd always --cap-add SYS_ADMIN \
    --security-opt apparmor=unconfined --volume /usr:/usr:ro --volume "$tmp/bin:/usr/local/bin:ro" \
    localhost/machine /usr/lib/systemd/systemd --unit=multi-user.target >/dev/null
  await_boot
}

install_units() {
  # The manual says "and edit it". This machine needs no certificates.
  sed -i -E '/^(grpc|tls-cert|tls-key|auth):/d' deploy/balancer.yaml
  cat >deploy/worker-a.yaml <<'END'
slots: 8
exec:
  - "node=node -p 'Object.keys(os.networkInterfaces()).join()'"
  - "java=java --version >&2 && echo started"
  - "user-a=id -u"
  - "slow=sleep 8; printenv REPARTO_TASK_ATTEMPT"
END
  echo 'exec: [user-b=id -u]' >deploy/worker-b.yaml
  create_machine
  # The last command is a reload. If that ends the new program, it may fail, but the balancer must come back.
  machine "$(recipe operate/systemd.md 'enable --now reparto-balancer' | sed '$s/#.*/|| true/')"
  machine 'cp deploy/worker-?.yaml /etc/reparto; systemctl --quiet enable --now reparto-worker@{a,b}'
}

check_units() {
  step 'the systemd units'
  install_units
  expect "the manual's commands start the balancer" SERVING machine 'reparto health'
  check_early_hangup
  expect 'a command in Node' lo machine 'reparto submit --timeout 60s node x'
  expect 'a command in Java' started machine 'reparto submit --timeout 60s java x'
  expect 'each worker has its own user' 2 machine 'for name in a b; do reparto run user-$name x; done | sort -u | wc -l'
  check_long_name
  expect 'a restart of all units repeats no job' 1 interrupted machine_follows operate/systemd.md 'systemctl restart'
  expect 'a reboot repeats no job' 1 interrupted reboot_machine
  check_unit_restore 'in the directory'
  check_separate_disk
  check_unit_restore 'on a separate disk'
  check_other_store
  check_shared_store
}

# interrupted COMMAND... runs the command while a job runs. It prints the number of the job's last attempt.
interrupted() {
  local id
  id=$(machine 'reparto enqueue slow x') &&
    eventually machine 'pgrep -x sleep' &&
    "$@" &&
    machine "timeout 120 reparto wait $id"
}

# check_long_name starts a worker whose name can't be part of a user's, as the manual says.
check_long_name() {
  machine 'name=thumbnails.for-the-web-shop; own=/etc/systemd/system/reparto-worker@$name.service.d
    echo "exec: [long=id -un]" >/etc/reparto/worker-$name.yaml
    mkdir $own; printf "[Service]\nUser=thumbnails\n" >$own/worker-user.conf
    systemctl daemon-reload; systemctl start reparto-worker@$name'
  expect 'a worker with a long name' thumbnails machine 'reparto submit --timeout 60s long x'
}

# check_early_hangup lets SIGHUP end each program, as it does before the program has its handler.
check_early_hangup() {
  local unit
  for unit in reparto-{adapter,amqp,balancer,outbox,worker@}; do
    machine "sed 's,^ExecStart=.*,ExecStart=/bin/sleep 600,; /Directory=/d' /etc/systemd/system/$unit.service >/run/systemd/system/early-${unit%@}@.service"
  done
  machine 'systemctl daemon-reload; systemctl start early-reparto-{adapter,amqp,balancer,outbox,worker}@x
    systemctl kill --signal HUP "early-*"'
  expect 'each unit restarts after an early SIGHUP' '' eventually prints 5 \
    machine 'systemctl show --value --property NRestarts "early-*" | grep -cx 1'
  machine 'systemctl stop "early-*"'
}

check_unit_restore() {
  machine 'reparto enqueue --manual --id kept ask x >/dev/null; rm -rf /var/lib/private/reparto.old'
  machine_follows operate/backup.md 'store checkpoint'
  machine 'reparto cancel kept >/dev/null'
  machine_follows operate/backup.md 'systemctl stop reparto-balancer'
  expect "a restore $1" 'SCHEDULED lo' machine 'reparto get kept | grep -om 1 SCHEDULED; timeout 120 reparto run node x'
}

# check_separate_disk moves the store to a disk that is mounted only on demand.
check_separate_disk() {
  machine 'systemctl stop reparto-balancer
    mv /var/lib/private/reparto /disk; mkdir -m 700 /disk/lost+found
    echo "/disk /var/lib/private/reparto none bind,noauto 0 0" >/etc/fstab'
  reboot_machine
  expect 'the unit waits for a separate disk' kept machine 'reparto get --output json kept | jq -r .task_id'
}

# store prints the store that the balancer has opened last.
store() {
  machine 'reparto health >/dev/null; journalctl --sync
    journalctl --unit reparto-balancer --output cat --grep "balancer started" --lines 1 | jq -r .store'
}

# check_other_store names a local PostgreSQL in balancer.yaml, and follows the balancer's advice.
check_other_store() {
  machine 'echo postgres:x:998:998::/var/lib/postgresql:/bin/sh >>/etc/passwd; echo postgres:x:998: >>/etc/group
    install -d -o postgres /var/lib/postgresql; systemd-tmpfiles --create postgresql-common.conf
    pg_createcluster "$(ls /usr/lib/postgresql | sort -V | tail -n 1)" main -- --auth trust --no-sync
    systemctl daemon-reload; systemctl --quiet enable --now postgresql
    psql -h localhost -U postgres -c "CREATE DATABASE reparto"' >/dev/null
  machine "sed -i 's,^store:.*,store: $database,' /etc/reparto/balancer.yaml; systemctl restart reparto-balancer"
  expect 'a directory with jobs stays in use' file:/var/lib/reparto store
  machine 'advice=$(journalctl --unit reparto-balancer --output cat --grep "store is not used" --lines 1 | jq -er .command)
    systemctl stop reparto-balancer; eval "$advice"; systemctl start reparto-balancer' >/dev/null
  expect 'the store of balancer.yaml applies after the move' "$database" store
  expect 'the move keeps the jobs' kept machine 'reparto get --output json kept | jq -r .task_id'
}
database=postgres://postgres@localhost/reparto

check_shared_store() {
  machine "sed -i 's,postgres://[^ ]*,$database,' deploy/systemd/shared-store.conf; sed -i /^store:/d /etc/reparto/balancer.yaml"
  machine_follows operate/systemd.md shared-store.conf
  machine 'systemctl restart reparto-balancer'
  expect 'the store of shared-store.conf applies' "$database" store
  expect 'a reboot with a local PostgreSQL repeats no job' 1 interrupted reboot_machine
}
