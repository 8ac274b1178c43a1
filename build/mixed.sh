#!/usr/bin/env bash
# Runs silos of an earlier commit beside those of this checkout, under load: upgrades, going back, and the upgrade of the
# cluster version. build/test.sh --all runs the same tests.
#   build/mixed.sh [COMMIT]      (default: the last line of build/releases.txt)
# Each test prints one line of JSON with its figures. The exit code is 0 only when the tests passed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source build/support/environment.sh

NEMESIS_EARLIER="${1:-}" dotnet run --configuration Release --project tests/Faults/Orleans.Replication.Nemesis -- \
  -namespace Orleans.Replication.Nemesis.Versions -failSkips -noColor
