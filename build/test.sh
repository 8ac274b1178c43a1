#!/usr/bin/env bash
# Builds the solution and runs the tests, two projects at a time.
#   build/test.sh [--all] [--configuration Debug|Release] [--no-build]      (default: Release)
# With --all also the tests that take long, and the drills of tests/Orleans.Replication.Nemesis, in which real silos are killed, paused and cut off from each other.
# Needs the .NET SDK. With Node as well, the tests against independent JavaScript peers run; without it they are skipped.
# The scenarios of the simulator need Linux and a C compiler; without these they are skipped.
# The last line of the output is "N passed, N failed" or "N passed, N failed, N skipped". The exit code is 0 only when nothing failed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The totals are read from the runner's summary, so it has to speak English, without colours.
export DOTNET_CLI_UI_LANGUAGE=en DOTNET_NOLOGO=1 DOTNET_CLI_TELEMETRY_OPTOUT=1

configuration=Release
build=yes
drills=no
while [ $# -gt 0 ]; do
  case "$1" in
    --all) drills=yes; shift ;;
    -c | --configuration) configuration="$2"; shift 2 ;;
    --no-build) build=no; shift ;;
    *) echo "usage: build/test.sh [--all] [--configuration Debug|Release] [--no-build]" >&2; exit 2 ;;
  esac
done

install_javascript_peers() {
  local manifest
  if ! command -v npm > /dev/null; then
    echo "Node is not installed: the tests against JavaScript peers are going to be skipped."
    return
  fi
  while IFS= read -r manifest; do
    npm ci --no-audit --no-fund --prefix "$(dirname "$manifest")"
  done < <(find tests -name package.json -not -path '*/node_modules/*' -not -path '*/bin/*' -not -path '*/obj/*')
}

install_javascript_peers
if [ "$build" = yes ]; then
  dotnet build Orleans.Replication.slnx --configuration "$configuration" --nologo --verbosity quiet
fi

logs="$(mktemp -d)"
trap 'rm -rf "$logs"' EXIT

# Runs a project, and prints what it printed in one piece.
run() {
  local project="$1" name status=0
  name="$(basename "$project" .csproj)"
  local left_out="Takes=long"
  [ "$drills" = no ] || left_out="Takes=nothing"
  # Most tests wait most of the time, for elections and time limits. So more of them run at a time than there are cores.
  # A run in which no test ends for ten minutes is stopped, and names the tests that did not end.
  dotnet test --project "$project" --configuration "$configuration" --no-build --no-ansi --no-progress --filter-not-trait "$left_out" --max-threads 2.0x \
    --hangdump --hangdump-type None --hangdump-timeout 10m --results-directory "$logs/$name.results" > "$logs/$name" 2>&1 || status=$?
  echo "$status" > "$logs/$name.status"
  printf '\n== %s\n%s\n' "$name" "$(cat "$logs/$name")"
}

# Runs the simulator's scenarios, and reports them as the test runner does.
simulate() {
  local log="$logs/Orleans.Replication.Simulator" status=0
  dotnet "tests/Orleans.Replication.Simulator/bin/$configuration/net10.0/Orleans.Replication.Simulator.dll" \
    --scenarios --keep-going --workers 1 > "$log.output" 2>&1 || status=$?
  printf '\n== Orleans.Replication.Simulator\n%s\n' "$(cat "$log.output")"
  if [ "$status" -eq 3 ]; then
    printf 'Test run summary\n  skipped: 1\n' > "$log"
    status=0
  else
    awk '/^FAILED / { print "failed " substr($0, 8) }
         /^[0-9]+ passed, / { print "Test run summary\n  succeeded: " $1 "\n  failed: " $3 }' "$log.output" > "$log"
  fi
  echo "$status" > "$log.status"
}

# Backwards in the alphabet, the longest come first.
while IFS= read -r project; do
  while [ "$(jobs -rp | wc -l)" -ge 2 ]; do
    sleep 1 # The bash of macOS has no 'wait -n'.
  done
  run "$project" &
done < <(ls -r tests/*/*.Tests.csproj)
while [ "$(jobs -rp | wc -l)" -ge 2 ]; do
  sleep 1
done
simulate
wait
if [ "$drills" = yes ]; then
  run tests/Orleans.Replication.Nemesis/Orleans.Replication.Nemesis.csproj
fi

# The number behind a word of a run's summary; 0 when the run ended without one.
count() {
  awk -v word="$1:" '/^Test run summary/ { inside = 1 } inside && $1 == word { value = $2 } END { print value + 0 }' "$2"
}

# The name of every failed test of a run with what went wrong and where, without what the test printed meanwhile.
explain() {
  awk '/^failed / { inside = 1; lines = 0 }
       /^  (Standard|Error) output/ || /^[^ f]/ { inside = 0 }
       inside && lines++ < 30' "$1"
}

# The tests that were still running when a run was stopped. The runner writes their names only into a file.
explain_hang() {
  local file
  for file in "$1.results"/*_hang.log; do
    [ -f "$file" ] || continue
    echo "$(basename "$1") was stopped. These tests did not end:"
    sed 's/^/  /' "$file"
  done
}

passed=0
failed=0
skipped=0
broken=()
echo
for status in "$logs"/*.status; do
  log="${status%.status}"
  failures="$(count failed "$log")"
  passed=$((passed + $(count succeeded "$log")))
  skipped=$((skipped + $(count skipped "$log")))
  if [ "$(cat "$status")" -ne 0 ]; then
    broken+=("$(basename "$log")")
    explain "$log"
    explain_hang "$log"
    # A run that broke without a failed test (it crashed, or found no tests) must not pass for a green one.
    failures=$((failures > 0 ? failures : 1))
  fi
  failed=$((failed + failures))
done

if [ "${#broken[@]}" -gt 0 ]; then
  echo "Failed: ${broken[*]}"
fi
if [ "$skipped" -gt 0 ]; then
  echo "$passed passed, $failed failed, $skipped skipped"
else
  echo "$passed passed, $failed failed"
fi
[ "$failed" -eq 0 ]
