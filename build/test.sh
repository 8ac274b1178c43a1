#!/usr/bin/env bash
# Builds and runs the quick tests, and the simulator's scenarios of deposed leaders (docs/internals/testing.md).
#   build/test.sh [--medium | --part PART | --long | --all] [--configuration Debug|Release] [--no-build]
# With --medium also the tests that take some seconds each, as in 'dotnet test'. The default configuration is Release.
# With --part the tests of gate, long, drills or longest, as in .ci/run. --long runs the first three, and --all all four.
# Needs the .NET SDK. With Node as well, the tests against independent JavaScript peers run; without it they are skipped.
# The scenarios of the simulator need Linux and a C compiler; without these they are skipped.
# The last line of the output is "N passed, N failed" or "N passed, N failed, N skipped". The exit code is 0 only when nothing failed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source build/support/environment.sh
source build/support/parts.sh

usage() {
  sed -n '3s/^# */usage: /p' build/test.sh >&2
  echo "PART is gate, long, drills or longest." >&2
  exit 2
}

configuration=Release
build=yes
parts=(quick)
while [ $# -gt 0 ]; do
  case "$1" in
    --medium) parts=(medium); shift ;;
    --part) [[ "${2:-}" =~ ^(gate|long|drills|longest)$ ]] || usage; parts=("$2"); shift 2 ;;
    --long) parts=(gate long drills); shift ;;
    --all) parts=(gate long drills longest); shift ;;
    -c | --configuration) [ $# -ge 2 ] || usage; configuration="$2"; shift 2 ;;
    --no-build) build=no; shift ;;
    *) usage ;;
  esac
done

logs="$(mktemp -d)"
trap 'rm -rf "$logs"' EXIT

# With several parts, the first is the gate, which has all projects.
projects=($(projects_of "${parts[0]}"))

install_javascript_peers() {
  local manifest
  if ! command -v npm > /dev/null; then
    echo "Node is not installed: the tests against JavaScript peers are going to be skipped."
    return
  fi
  while IFS= read -r manifest; do
    npm ci --no-audit --no-fund --prefix "$(dirname "$manifest")"
  done < <(find $(for name in "${projects[@]}"; do folder_of "$name"; done) \( -name node_modules -o -name bin -o -name obj \) -prune -o -name package.json -print)
}

# Builds only what is run. The quick tests need neither the samples nor the packages.
build_projects() {
  local name listed="" everything=yes built=("${projects[@]}" Orleans.Replication.Simulator)
  [ "${parts[0]}" != quick ] || everything=no
  for name in "${built[@]}"; do
    listed="$listed,\"$(folder_of "$name")/$name.csproj\""
  done
  mkdir -p artifacts
  echo "{\"solution\":{\"path\":\"../Orleans.Replication.slnx\",\"projects\":[${listed#,}]}}" > artifacts/tests.slnf
  dotnet build artifacts/tests.slnf --configuration "$configuration" --nologo --verbosity quiet \
    -p:BuildForLongTests="$everything"
}

install_javascript_peers &
installation=$!
[ "$build" = no ] || build_projects
wait "$installation"

# run PROJECT [OPTION...]: runs its tests of $part, and prints what it printed in one piece.
run() {
  local project="$1" name="$1.$part" status=0 filter
  shift
  select_tests "$part" "$project"
  set -- "$@" "${filter[@]}"
  [ "$part" = quick ] || set -- "$@" --report-xunit-trx --report-xunit-trx-filename "$name.trx"
  # A run in which no test ends for ten minutes is stopped, and names the tests that did not end.
  timed "  $project" dotnet test --test-modules "$(folder_of "$project")/bin/$configuration/net11.0/$project.dll" --no-ansi --no-progress "$@" \
    --hangdump --hangdump-type None --hangdump-timeout 10m --results-directory "$logs/$name.results" > "$logs/$name" 2>&1 || status=$?
  # The exit code 8 means that no test ran. Not every project has long tests.
  [[ "$status" -ne 8 || "$part" != long* ]] || status=0
  echo "$status" > "$logs/$name.status"
  if [ -f "$logs/$name.results/$name.trx" ]; then
    mkdir -p artifacts/test-reports
    mv "$logs/$name.results/$name.trx" artifacts/test-reports
  fi
  printf '\n== %s\n%s\n' "$project" "$(cat "$logs/$name")"
}

# Runs the simulator's scenarios, and reports them as the test runner does.
simulate() {
  local log="$logs/Orleans.Replication.Simulator" status=0 niceness=19 options=(--workers 2)
  # At the lowest priority, the few scenarios of a quick run would hardly advance on a busy machine.
  [ "$part" = gate ] || niceness=0 options=(--workers 1 --only DeposedLeaders)
  timed "  scenarios of the simulator (background)" \
    nice -n "$niceness" dotnet "tests/Faults/Orleans.Replication.Simulator/bin/$configuration/net11.0/Orleans.Replication.Simulator.dll" \
    --scenarios --keep-going "${options[@]}" > "$log.output" 2>&1 || status=$?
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

# Two projects run at a time.
wait_for_a_turn() {
  while [ "$(jobs -rp | wc -l)" -ge 2 ]; do
    sleep 0.2 # The bash of macOS has no 'wait -n'.
  done
}

# The drills come last, and run without other tests.
run_projects() (
  for project in $(projects_of "$part"); do
    if [ "$project" = "$drills" ]; then
      wait
      run "$project" --parallel collections --max-threads 3
    else
      wait_for_a_turn
      run "$project" &
    fi
  done
  wait
)

for part in "${parts[@]}"; do
  case "$part" in
    # Load cannot change the result of a scenario. So they use the processor time that the tests leave.
    quick | medium | gate) simulate & ;;
    *)
      timed "  precompiling" build/support/precompile.sh {src,samples,tests,tests/Releases}/{*,*/*}/bin/"$configuration"/net11.0 ||
        echo "Not all libraries are precompiled, so the tests take longer."
      ;;
  esac
  run_projects
done
wait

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
print_counts "$passed" "$failed" "$skipped"
[ "$failed" -eq 0 ]
