#!/usr/bin/env bash
# Replaces the libraries beside built programs with ReadyToRun images. Otherwise, each of the hundreds of silos and tools
# that the tests start would compile them again. The next build brings the original files back.
#   build/support/precompile.sh FOLDER...      (output folders of programs; those of libraries are left alone)
# Needs Linux. If it fails, the programs still work.
set -euo pipefail
root="$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)"
[ "$(uname)" = Linux ] || exit 0

images="$root/artifacts/precompiled"
mkdir -p "$images"
exec 9> "$images/lock"
flock 9

if [ ! -x "$images/crossgen2" ]; then
  found="$(dotnet msbuild "$root/build/support/precompile" -restore -nodeReuse:false -t:ResolveFrameworkReferences \
    -getItem:ResolvedCrossgen2Pack 9>&-)" || { echo "Nothing is precompiled: the compiler cannot be restored." >&2; exit 1; }
  ln -sf "$(sed -n 's|.*"PackageDirectory": "\(.*\)".*|\1|p' <<< "$found")/tools/crossgen2" "$images/crossgen2"
fi
frameworks=()
for name in NETCore AspNetCore; do
  frameworks+=(-r "$(dotnet --list-runtimes | sed -nE "s|^Microsoft.$name.App (11\.[^ ]*) \[(.*)\]|\2/\1|p" | tail -n 1)/*.dll")
done

for folder in "$@"; do
  # The simulator hooks into methods, and would miss a call that an image has inlined. Benchmarks measure what users get.
  [[ "$folder" != *.Simulator/* && "$folder" != *.Benchmarks/* ]] || continue
  compgen -G "$folder/*.runtimeconfig.json" > /dev/null || continue
  for file in "$folder"/{Orleans.,DotNext,Microsoft.Extensions.,Google.Protobuf,Newtonsoft.,OpenTelemetry,Polly,RocksDb,Spectre.,System.}*dll; do
    # A program's own assembly may be packed later. 332 is the machine type of a file that has only IL.
    [[ -f "$file" && ! -e "${file%.dll}.runtimeconfig.json" && "$(od -An -tu2 -j132 -N2 "$file")" -eq 332 ]] || continue
    image="$images/$(md5sum < "$file" | cut -c 1-32).dll"
    if [ ! -e "$image" ]; then
      "$images/crossgen2" "$file" -O -o "$images/new" -r "$folder/*.dll" "${frameworks[@]}" > /dev/null
      mv "$images/new" "$image"
    fi
    # The file is a hard link into NuGet's cache, so it is replaced and never written to.
    ln -f "$image" "$file" 2> /dev/null || cp --remove-destination "$image" "$file"
  done
done
find "$images" -name '*.dll' -links 1 -mtime +0 -delete
