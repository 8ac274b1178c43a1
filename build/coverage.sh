#!/usr/bin/env bash
# Prints the share of the silo package's lines that random seeds of the simulator run, for each folder (docs/internals/testing.md).
#   build/coverage.sh [OPTION...]      the options of build/simulate.sh; default: 60 seeds of the world 'application'
# artifacts/coverage.info has each line, in the format of LCOV. Generated code does not count.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export DOTNET_CLI_UI_LANGUAGE=en DOTNET_NOLOGO=1 DOTNET_CLI_TELEMETRY_OPTOUT=1

[ $# -gt 0 ] || set -- --only application --seed 1 --seeds 60
project=tests/Faults/Orleans.Replication.Simulator
output="$(dotnet build "$project" --configuration Release --verbosity quiet 2>&1 && dotnet tool restore 2>&1)" ||
  { echo "$output"; exit 2; }

# Coverlet rewrites the assembly, so it gets a copy.
copy="$(mktemp -d)"
trap 'rm -rf "$copy"' EXIT
cp -R "$project/bin/Release/net11.0/." "$copy"
simulator="$copy/Orleans.Replication.Simulator.dll"
rm -f artifacts/coverage.info
status=0
dotnet coverlet "$simulator" --target dotnet --targetargs "\"$simulator\" --keep-going $*" --single-hit \
  --include '[Orleans.Replication]*' --include '[Orleans.Replication.Values]*' \
  --format lcov --output artifacts/coverage.info || status=1

awk -F '[:,]' '
  /^SF:/ { sub(/.*\/src\/Orleans\.Replication[\/.]/, ""); depth = split($0, path, "/") }
  /^DA:/ && path[1] != "obj" {
    count(path[1])
    if (depth > 2 && path[1] ~ /^(Cluster|Providers)$/) count(path[1] "/" path[2])
  }
  function count(folder) { lines[folder]++; run[folder] += $3 > 0 }
  END { for (name in lines) printf "%-30s %5.1f %% of %5d lines\n", name, 100 * run[name] / lines[name], lines[name] }
' artifacts/coverage.info | LC_ALL=C sort
exit "$status"
