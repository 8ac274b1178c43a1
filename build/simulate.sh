#!/usr/bin/env bash
# Builds the simulator and runs it (docs/internals/testing.md). Needs Linux and a C compiler.
#   build/simulate.sh [--seed N] [--minutes M]      random worlds; --help lists all options
# A failure prints the seed, the violated rule and a short history. The last line is "N passed, N failed".
# Exit codes: 0 nothing was violated, 1 something was, 3 the simulator cannot run on this machine.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export DOTNET_CLI_UI_LANGUAGE=en DOTNET_NOLOGO=1 DOTNET_CLI_TELEMETRY_OPTOUT=1

project=tests/Faults/Orleans.Replication.Simulator
output="$(dotnet build "$project" --configuration Release --verbosity quiet 2>&1)" || { echo "$output"; exit 2; }
exec dotnet "$project/bin/Release/net11.0/Orleans.Replication.Simulator.dll" "$@"
