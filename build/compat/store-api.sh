#!/usr/bin/env bash
# Stores the API of a release, so that build/compat.sh need not build it. build/add-release.sh runs this.
#   build/compat/store-api.sh COMMIT FOLDER      (FOLDER: what build/build-release.sh has printed)
# build/compat/COMMIT.api.tar.gz has a folder for each package, with its reference assembly: declarations without code.
set -euo pipefail
[ $# -eq 2 ] || { echo "usage: build/compat/store-api.sh COMMIT FOLDER" >&2; exit 2; }
archive="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)/$1.api.tar.gz"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT

cd "$2/source/src"
for id in $(grep -L '<IsPackable>false' ./*/*.csproj | cut -d / -f 2); do
  mkdir "$work/$id"
  # An analyzer has no reference assembly. The tool has no API, and its assembly has another name.
  for assembly in "$id"/obj/Release/*/{,ref/}"$id.dll"; do
    [ ! -e "$assembly" ] || cp "$assembly" "$work/$id"
  done
done
tar -czf "$archive" -C "$work" .
