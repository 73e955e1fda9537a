# shellcheck shell=bash
# Assertions, and the commands of the manual.

step() { printf -- '--- %s (at %ss)\n' "$*" "$SECONDS"; }
pass() { echo "ok: $*" | tee -a "$tmp/verdicts"; }
fail() { echo "FAIL: $*" | tee -a "$tmp/verdicts"; }

summarize() {
  echo "$(grep -c ^ok "$tmp/verdicts") passed, $(grep -c ^FAIL "$tmp/verdicts") failed"
  ! grep -q ^FAIL "$tmp/verdicts"
}

# expect CLAIM WORDS COMMAND... checks that the command succeeds, and prints these words.
expect() {
  local got
  got=$("${@:3}") || got+=" (exit code $?)"
  got=$(tr -s '[:space:]' ' ' <<<"$got")
  if [ "${got% }" = "$2" ]; then pass "$1"; else fail "$1: got '${got% }', want '$2'"; fi
}

# eventually COMMAND... repeats the command until it succeeds, for up to two minutes.
eventually() {
  local end=$((SECONDS + 120))
  until "$@" &>"$tmp/eventually"; do
    ((SECONDS < end)) || { echo "not within two minutes: $*: $(<"$tmp/eventually")" >&2 && return 1; }
    sleep 0.5
  done
}

# prints WORD COMMAND... succeeds if that is the command's output.
prints() { [ "$("${@:2}")" = "$1" ]; }

# recipe PAGE TEXT prints the first block of code on a page of the manual that contains the text.
recipe() {
  awk -v text="$2" '
    /^```/ { if (inside && index(block, text)) { printf "%s", block; found = 1; exit }; inside = !inside; block = ""; next }
    inside { block = block $0 "\n" }
    END { if (!found) { print FILENAME " has no code with: " text >"/dev/stderr"; exit 1 } }' "$root/docs/$1"
}

# follow PAGE TEXT runs that block of code. Its variables and functions stay defined.
follow() {
  local commands
  commands=$(recipe "$@") || return
  eval "$commands"
}

sudo() { "$@"; }
curl() { command curl --no-progress-meter --max-time 60 "$@"; }
