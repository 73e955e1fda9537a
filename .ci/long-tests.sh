# shellcheck shell=bash
# What the stages long and scale share.

# In these packages, the long form of a test has other cases than its usual form, and not just more rounds:
# earlier releases, further seeds, further stores. So the stage long runs it, and scale need not.
other_cases='internal/test/compat internal/test/sim internal/test/memory'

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

# marked_elsewhere CALLS is marked for all packages but those in $other_cases.
marked_elsewhere() {
  # shellcheck disable=SC2046,SC2086
  marked "$1" . $(printf ':!%s ' $other_cases)
}

# run_tests FILE ARGUMENT... runs the tests of a file from marked. Arguments go to go test.
run_tests() {
  local tests packages failed=0
  tests=$(cut -d ' ' -f 2 "$1" | sort -u | paste -sd '|')
  mapfile -t packages < <(cut -d ' ' -f 1 "$1" | sort -u | grep -v /e2e$)
  step "$(wc -l <"$1") tests"
  # e2e runs alone. Linux may give each process of PostgreSQL as much processor time as all tests
  # together (autogroup), so the kill matrix starves whatever runs beside it.
  if grep -q '/e2e ' "$1"; then
    go test -timeout 30m -run "^($tests)\$" -parallel 6 "${@:2}" ./internal/test/e2e || failed=1
  fi
  go test -timeout 30m -run "^($tests)\$" -p 3 -parallel 4 "${@:2}" "${packages[@]}" || failed=1
  return $failed
}
