#!/usr/bin/env bash
# Runs the checks of .ci/containers, as the first process of the namespaces that the stage has made.
set -euo pipefail
[ $$ = 1 ] || { echo 'start this with .ci/containers' >&2 && exit 2; }
root=$PWD
for file in checks engine images compose single shared units; do . "internal/lab/containers/$file.sh"; done

isolate
start_engine
build_image

for part; do
  # The commands of the manual expect a clone, and write into it.
  mkdir "$tmp/$part"
  cp -R deploy "$tmp/$part"
  set +e # and not "||", under which a subshell would continue after an error
  (set -e && cd "$tmp/$part" && "check_$part")
  [ $? = 0 ] || { fail "$part has ended early" && print_logs; }
  set -e
  remove_containers
done
summarize
