# shellcheck shell=bash
# What the stages long, more-long, seeds and scale share.

simulation=internal/test/sim

# An ordinary change seldom breaks the long tests of these packages, so the stage more-long runs them.
long_before_release=(./internal/lab/{proxies,recipes})
# A landing still runs those whose names begin with this: gRPC's interop cases and etcd, behind each proxy.
long_at_landing=TestRelay_

# These packages run alone. Linux may give each process of PostgreSQL as much processor time as all tests together
# (autogroup). So the kill matrix starves whatever runs beside it, and the interpreters of compat starve beside the
# tests of that store.
exclusive='e2e compat'

# marked CALLS PATHSPEC... prints a package and a test on each line, for the tests that call one of the
# functions of testkit that the pattern CALLS matches.
marked() {
  git grep --untracked -lE "testkit\.($1)[[(]" -- "${@:2}" | grep '_test\.go$' | xargs awk -v calls="testkit\\\\.($1)[[(]" '
    /^func / { test = $2; sub(/\(.*/, "", test) }
    $0 ~ calls {
      if (test !~ /^Test/) { print FILENAME ":" FNR ": call testkit.Scale, Long and BeforeRelease in the test function itself" >"/dev/stderr"; exit 1 }
      package = FILENAME; sub(/\/[^\/]*$/, "", package)
      print "./" package, test
    }
    /^}/ { test = "" }' | sort -u
}

# killing PACKAGE... is like marked, for the tests that call a method Kill or kill.
killing() {
  local package
  for package; do
    awk -v package="$package" '
      /^func / { test = $2; sub(/\(.*/, "", test) }
      /\.[Kk]ill\(/ && test ~ /^Test/ { print package, test }' "$package"/*_test.go
  done
}

# run_tests ARGUMENT... runs the tests that it reads from marked. Arguments go to go test.
run_tests() {
  local package failed=0
  awk '{ tests[$1] = tests[$1] "|" $2 }
    END { for (package in tests) print package, substr(tests[package], 2) }' | sort |
    begin_with internal/{lab/proxies,border/amqp,store/postgres,server,lab/memory} >"$tmp/packages"
  [ -s "$tmp/packages" ] || die 'no test is marked'
  for package in $exclusive; do
    sed -n "\#/$package #p" "$tmp/packages" | run_packages -parallel 6 "$@" || failed=1
  done
  sed -E "\#/(${exclusive// /|}) #d" "$tmp/packages" | run_packages -parallel 4 "$@" || failed=1
  return $failed
}

# run_packages ARGUMENT... tests three packages at a time. It reads lines of a package and its tests.
run_packages() {
  # shellcheck disable=SC2016
  xargs -r -d '\n' -n 1 -P 3 bash -c 'read -r package tests <<<"${!#}"
    go test -C "$package" . -timeout 30m -run "^($tests)\$" "${@:1:$#-1}"' run_packages "$@"
}
