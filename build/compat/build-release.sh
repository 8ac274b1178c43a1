#!/usr/bin/env bash
# Builds an earlier commit once, outside this checkout, and prints the folder of the build.
#   build/compat/build-release.sh COMMIT [--pack]
# FOLDER/source has the sources, with the projects of src/ and the silos of the drills built in Release.
# With --pack, FOLDER/feed has the packages. Their version is 0.0.0-rCOMMIT, so NuGet's cache never mixes them up with others.
# The exit code is 3 if this clone does not have the commit.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source build/support/environment.sh

[[ $# -eq 1 || "${*:2}" == --pack ]] || { echo "usage: build/compat/build-release.sh COMMIT [--pack]" >&2; exit 2; }
if ! commit="$(git rev-parse --quiet --verify "$1^{commit}" 2> /dev/null)"; then
  echo "This clone does not have the commit $1. For a shallow clone, run 'git fetch --unshallow'." >&2
  exit 3
fi
commit="${commit:0:7}"
folder="${XDG_CACHE_HOME:-$HOME/.cache}/orleans-replication/releases/$commit"

# A newer SDK may have new warnings. They must not stop the build of an old commit.
# The commit keeps its target framework. Its programs run on a later runtime where their own is not installed.
options=(--configuration Release --nologo --verbosity quiet -p:RunAnalyzers=false -p:TreatWarningsAsErrors=false
  -p:RollForward=Major -p:Version="0.0.0-r$commit")

if [ ! -e "$folder/built" ]; then
  rm -rf "$folder"
  mkdir -p "$folder/source"
  git archive "$commit" | tar -x -C "$folder/source"
  cp global.json "$folder/source"
  (
    cd "$folder/source"
    rm -rf src/*.Nethermind # Not every package source has its library.
    print_solution src/*/*.csproj samples/KeyValue/*.csproj $(find tests -name '*.Nemesis.Silo.csproj') > Release.slnx
    dotnet build Release.slnx "${options[@]}"
  ) >&2
  touch "$folder/built"
fi
if [[ $# -eq 2 && ! -e "$folder/packed" ]]; then
  # The tool runs from its build. Its packages would need another build for each platform.
  (cd "$folder/source" && grep -v '\.Cli\.csproj' Release.slnx > Packed.slnx &&
    dotnet pack Packed.slnx "${options[@]}" --no-build --output "$folder/feed" -p:WarnOnPackingNonPackableProject=false) >&2
  touch "$folder/packed"
fi
echo "$folder"
