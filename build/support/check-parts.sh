#!/usr/bin/env bash
# Checks that each test is in the gate or in exactly one part. It lists the tests of a build in Release, and runs none.
#   build/support/check-parts.sh
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source build/support/environment.sh
source build/support/parts.sh
export LC_ALL=C

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT

# list PART PROJECT...: writes the names of the tests into a file. The exit code 8 means that a project has no such test.
list() {
  local project filter
  for project in "${@:2}"; do
    select_tests "$1" "$project"
    dotnet test --test-modules "$(folder_of "$project")/bin/Release/net11.0/$project.dll" --no-ansi --no-progress --list-tests text \
      "${filter[@]}" || [ $? -eq 8 ]
  done | sed -n 's/^  \([A-Za-z]*\.[^( ]*\).*/\1/p' | sort -u > "$work/$1"
  printf '%-10s %5d test methods\n' "$1" "$(wc -l < "$work/$1")"
  [ -s "$work/$1" ]
}

# The sources show which projects have tests. Those of Nethermind are not in the solution: build/nethermind.sh runs them.
# The support project has only abstract test classes, which the other projects derive from.
list everything $(grep -rlE --include '*.cs' '^ *\[(Fact|Theory)\b' tests | grep -vE '^tests/(Nethermind|[^/]*\.TestSupport)/' |
  cut -d / -f 3 | sort -u)
for part in gate long drills longest; do
  list "$part" $(projects_of "$part")
done

if ! sort "$work"/{gate,long,drills,longest} | diff "$work/everything" -; then
  echo "The tests with '<' never run, and those with '>' run twice. Correct their trait 'Takes', or build/support/parts.sh."
  exit 1
fi
echo "Each test is in the gate or in exactly one part."
