#!/usr/bin/env bash
# Checks the model in tests/Faults/model with Spin, and then each of its deliberate breaks (tests/Faults/model/README.md).
#   build/model.sh [--large]      (--large: also three terms with two entries, which needs 1 GB of memory)
# Needs spin and a C compiler. The last line is "N passed, N failed".
# Exit codes: 0 each search had the expected result, 1 one had not, 3 a program is missing.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

[[ $# -eq 0 || "$*" == --large ]] || { echo "usage: build/model.sh [--large]" >&2; exit 2; }
for program in spin cc; do
  command -v "$program" > /dev/null ||
    { echo "The program '$program' is missing. On Debian or Ubuntu, run: apt-get install spin gcc libc6-dev" >&2; exit 3; }
done

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cp tests/Faults/model/offers.pml "$work"
cd "$work" || exit
passed=0
failed=0

# search BREAK TERMS LOG: prints "holds", "violated" or "incomplete", and leaves Spin's report in the file "output".
search() {
  # -E: the model ends when its terms and its log are used up. That is not a deadlock.
  { spin -a "-DBREAK=$1" "-DTERMS=$2" "-DLOG=$3" offers.pml &&
      cc -w -DSAFETY -DNOREDUCE -DMEMLIM=2000 -o pan pan.c && ./pan -E -n -m100000; } > output 2>&1

  # The exit code of a search is always 0. A wrong index is reported as a violated assertion, but is a fault of the model.
  if grep -q '^pan:1: assertion violated' output && ! grep -q 'invalid array index' output; then
    echo violated
  elif grep -q 'errors: 0$' output && ! grep -qE 'not completed|too small|out of memory' output; then
    echo holds
  else
    echo incomplete
  fi
}

# expect RESULT BREAK TERMS LOG NAME
expect() {
  local start=$SECONDS name="$5 (TERMS=$3 LOG=$4)" found
  found="$(search "$2" "$3" "$4")"
  if [ "$found" = "$1" ]; then
    passed=$((passed + 1))
    echo "ok      $name: $found, $(awk '/states, stored/ { print $1 }' output) states, $((SECONDS - start)) s"
  else
    failed=$((failed + 1))
    echo "FAILED  $name: expected '$1', found '$found'"
    cat output
  fi
}

expect holds 0 2 2 "the model"
expect holds 0 4 1 "the model"
[ $# -eq 0 ] || expect holds 0 3 2 "the model"

expect violated 1 2 2 "break 1, the leader offers before its flush"
expect violated 2 2 2 "break 2, the follower takes an offer before its flush"
expect violated 3 4 1 "break 3, the follower ignores its written term"
expect violated 4 2 2 "break 4, the follower ignores the entry's term"
expect violated 5 2 2 "break 5, the read index ignores offers"
expect violated 6 2 2 "break 6, only the admission ignores offers"

# This break has no known counterexample. If a change gives it one, expect that here, and update the README.
expect holds 7 2 2 "break 7, a follower that is not admitted takes an offer"
[ $# -eq 0 ] || expect holds 7 3 2 "break 7, a follower that is not admitted takes an offer"

echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
