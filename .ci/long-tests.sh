# shellcheck shell=bash
# What the stages long, seeds and scale share.

# In these packages, the long form of a test has other cases than its usual form, and not just more rounds:
# earlier releases, further stores, further seeds. So the stages long and seeds run it, and scale need not.
other_cases='internal/test/compat internal/test/memory'
simulation=internal/test/sim

# The stage conformance has the same exam.
go_exam=TestExam_GoSDK_PassesEveryRowButOne

# marked CALLS PATHSPEC... prints a package and a test on each line, for the tests that call one of the
# functions of testkit that the pattern CALLS matches.
marked() {
  git grep --untracked -lE "testkit\.($1)[[(]" -- "${@:2}" | grep '_test\.go$' | xargs awk -v calls="testkit\\\\.($1)[[(]" '
    /^func / { test = $2; sub(/\(.*/, "", test) }
    $0 ~ calls {
      if (test !~ /^Test/) { print FILENAME ":" FNR ": call testkit.Scale and testkit.Long in the test function itself" >"/dev/stderr"; exit 1 }
      package = FILENAME; sub(/\/[^\/]*$/, "", package)
      print "./" package, test
    }
    /^}/ { test = "" }' | sort -u
}

# marked_elsewhere CALLS is marked for all packages but those with other cases.
marked_elsewhere() {
  # shellcheck disable=SC2046,SC2086
  marked "$1" . $(printf ':!%s ' $other_cases $simulation)
}

# in_long_form adds to each line from marked that its package runs with REPARTO_TEST_LONG=1.
in_long_form() { sed 's/$/ 1/'; }

# run_tests ARGUMENT... runs the tests that it reads from marked. Arguments go to go test.
run_tests() {
  local failed=0
  awk '{ tests[$1] = tests[$1] "|" $2; form[$1] = $3 + 0 }
    END { for (package in tests) print package, form[package], substr(tests[package], 2) }' | sort |
    begin_with internal/{test/compat,test/proxies,border/amqp,store/postgres,server,test/memory} >"$tmp/packages"
  [ -s "$tmp/packages" ] || die 'no test is marked'
  # e2e runs alone. Linux may give each process of PostgreSQL as much processor time as all tests
  # together (autogroup), so the kill matrix starves whatever runs beside it.
  sed -n '\#/e2e #p' "$tmp/packages" | run_packages -parallel 6 "$@" || failed=1
  sed '\#/e2e #d' "$tmp/packages" | run_packages -parallel 4 "$@" || failed=1
  return $failed
}

# run_packages ARGUMENT... tests three packages at a time. It reads lines of a package, its form and its tests.
run_packages() {
  # shellcheck disable=SC2016
  xargs -r -d '\n' -n 1 -P 3 bash -c 'read -r package form tests <<<"${!#}"
    REPARTO_TEST_LONG=$form go test "$package" -timeout 30m -run "^($tests)\$" "${@:1:$#-1}"' run_packages "$@"
}
