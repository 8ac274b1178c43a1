#!/bin/bash
# Packs all packages into artifacts/packages. Removes their earlier copies from the cache of NuGet, which would be used otherwise: the version number stays the same.
# The tool has a package for each platform. Only that of this machine is packed, unless the argument is --all-platforms, as for a release.
set -euo pipefail
cd "$(dirname "$0")/.."
source build/support/environment.sh

case "${1:-}" in
  "") only_here=true ;;
  --all-platforms) only_here=false ;;
  *) echo "Usage: build/pack.sh [--all-platforms]" >&2; exit 2 ;;
esac

# One solution builds each project once, and several at a time.
mkdir -p artifacts
(cd artifacts && print_solution $(ls ../src/*/*.csproj ../templates/*/*.csproj | grep -v Nethermind) > Pack.slnx)
dotnet pack artifacts/Pack.slnx --configuration Release --output artifacts/packages --verbosity minimal --nologo -p:ToolForThisPlatform=$only_here
if build/nethermind.sh probe; then
  dotnet pack src/Orleans.Replication.Nethermind --output artifacts/packages --verbosity minimal --nologo
elif [ $? -ne 77 ]; then
  exit 1
fi
rm -rf "${NUGET_PACKAGES:-$HOME/.nuget/packages}"/orleans.replication{,.*}
ls artifacts/packages
