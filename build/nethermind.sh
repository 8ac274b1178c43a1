#!/usr/bin/env bash
# Orleans.Replication.Nethermind is not in the solution, because not every package source has Nethermind.Libp2p.
#   build/nethermind.sh probe    only checks that the library can be restored
#   build/nethermind.sh test     builds the package, and runs its tests
#   build/nethermind.sh drill    kills and restarts each silo of real clusters NETHERMIND_RESTARTS times (default: 1)
# The variable RestoreAdditionalProjectSources adds a package source, and NethermindVersion selects a version.
# The exit code is 77 when the library cannot be restored.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source build/support/environment.sh

case "${1:-}" in
  probe) ;;
  test) filter=(-trait- Takes=longest) ;;
  drill) filter=(-trait Takes=longest -showLiveOutput) ;;
  *) echo "usage: build/nethermind.sh probe | test | drill" >&2; exit 2 ;;
esac

if ! restored="$(dotnet restore src/Orleans.Replication.Nethermind --no-dependencies 2>&1)"; then
  # NU1101 to NU1103: no source has a package, or its version. NU1301: a source does not answer.
  if ! reason="$(grep --only-matching --extended-regexp --max-count 1 'error NU1(10[123]|301): .*' <<< "$restored")"; then
    echo "$restored" >&2
    exit 1
  fi
  echo "Skipped Orleans.Replication.Nethermind, because Nethermind.Libp2p cannot be restored: ${reason#*: }"
  echo "Add a package source that has it to your NuGet configuration, or set RestoreAdditionalProjectSources to one."
  exit 77
fi
[ "$1" != probe ] || exit 0

name=Orleans.Replication.Nethermind.Tests
dotnet build "tests/Nethermind/$name" --configuration Release --verbosity quiet
dotnet "tests/Nethermind/$name/bin/Release/net11.0/$name.dll" -noColor "${filter[@]}"
