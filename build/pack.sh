#!/bin/bash
# Packs all packages into artifacts/packages. Removes their earlier copies from the cache of NuGet, which would be used otherwise: the version number stays the same.
set -euo pipefail
cd "$(dirname "$0")/.."
for project in src/*/*.csproj templates/*/*.csproj; do
  if [[ "$project" == *.Nethermind.csproj ]]; then
    build/nethermind.sh probe || { [ $? -eq 77 ] && continue; exit 1; }
  fi
  dotnet pack "$project" -o artifacts/packages -v quiet --nologo
done
rm -rf "${NUGET_PACKAGES:-$HOME/.nuget/packages}"/orleans.replication{,.*}
ls artifacts/packages
