#!/usr/bin/env bash
# Checks that programs of each release in build/releases.txt work with the packages of this checkout.
#   build/compat.sh [COMMIT...]                 (default: all releases)
#   build/compat.sh --short                     (the gate: steps 1 and 4; needs a build in Release, and builds no release)
#   build/compat.sh --programs                  (the part 'programs': steps 2 and 3)
#   build/compat.sh --behaviours [OLD [NEW]]    (only step 3; default: the last release, and this checkout)
# 1. Microsoft's ApiCompat compares the public API with build/compat/COMMIT.api.tar.gz. COMMIT.xml lists the accepted
#    differences, each after a comment with its reason. Any other fails, and so does an entry that is no longer needed.
# 2. The unchanged samples of the release are built against the packages. Bank and Consensus run to their end.
# 3. For the last release, tests/Orleans.Replication.Behaviours is built against its packages and against these. Both
#    must print the same. build/compat/COMMIT.behaviours lists the accepted differences, each with a quote of the changelog.
#    ONLY="Events Health" runs only the behaviours with such a name. The outputs stay in artifacts/behaviours.
# 4. The behaviours of this build are compared with build/compat/COMMIT.output, which the last release has printed.
#    --behaviours without commits writes that file: run it after you have added or changed a behaviour.
# The last line is "N passed, N failed". The exit code is 1 after a failure, and 3 if this clone lacks a release.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source build/environment.sh

root="$PWD"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
passed=0
failed=0

# check NAME COMMAND...: counts the result. Prints the output only after a failure.
check() {
  local name="$1" start=$SECONDS
  shift
  if timed "  $name" "$@" > "$work/output" 2>&1 < /dev/null; then
    passed=$((passed + 1))
    echo "ok      $name ($((SECONDS - start)) s)"
  else
    failed=$((failed + 1))
    echo "FAILED  $name ($((SECONDS - start)) s)"
    cat "$work/output"
    return 1
  fi
}

finish() {
  echo "$passed passed, $failed failed"
  [ "$failed" -eq 0 ]
  exit
}

version_of() {
  awk -v commit="$1" '$1 == commit "" { print $2 }' build/releases.txt
}

# Prints "ID VERSION" for each package in a folder.
packages_in() {
  (cd "$1" && printf '%s\n' *.nupkg) | sed -E 's/\.nupkg$//; s/\.([0-9])/ \1/'
}

pack() {
  local id
  mkdir -p artifacts && cd artifacts || return
  print_solution $(ls ../src/*/*.csproj | grep -v Nethermind) > Packages.slnx &&
    dotnet pack Packages.slnx --configuration Release --verbosity quiet --output "$work/feed" || return
  for id in $(tar -tzf "../build/compat/$last.api.tar.gz" | cut -d / -f 2 | sort -u); do
    packages_in "$work/feed" | grep "^$id " > /dev/null || { echo "The package $id no longer exists."; return 1; }
  done
}

# NuGet's cache may have older packages with the same version. The programs get a cache with links to all others.
link_cache() {
  local cache package
  cache="$(dotnet nuget locals global-packages --list | sed 's/^global-packages: //')"
  mkdir "$work/cache"
  for package in "${cache%/}"/*; do
    [[ "${package##*/}" == orleans.replication* ]] || ln -s "$package" "$work/cache/"
  done
}

# compare_api COMMIT
compare_api() {
  local folder="$work/api-$1" id left="" right="" suppressions="$root/build/compat/$1.xml"
  mkdir "$folder" && tar -xzf "build/compat/$1.api.tar.gz" -C "$folder" || return
  for id in $(ls "$folder"); do
    [ -e "$folder/$id/$id.dll" ] || continue
    left="$left,$folder/$id/$id.dll"
    right="$right,$(ls "$root/src/$id"/bin/Release/*/"$id.dll")" || return
  done
  if [ ! -e "$suppressions" ]; then
    dotnet apicompat --left "${left#,}" --right "${right#,}" --enable-rule-cannot-change-parameter-name
    return
  fi
  dotnet apicompat --left "${left#,}" --right "${right#,}" --enable-rule-cannot-change-parameter-name \
    --suppression-file "$suppressions" 2>&1 | tee "$work/differences" || return
  # ApiCompat reports an entry that is no longer needed, but its exit code is 0.
  ! grep -q 'Unnecessary suppressions' "$work/differences" && print_reasons "$suppressions"
}

# Prints each accepted difference below its reason. Fails for one without a reason; an empty line ends a reason.
print_reasons() {
  awk '
    /^ *$/ { reason = 0 }
    /<!--/ { reason = comment = 1 }
    comment { text = $0; gsub(/ *(<!--|-->) */, "", text); sub(/^ +/, "", text); if (text != "") print "        " text }
    /-->/ { comment = 0 }
    /<Suppression>/ {
      text = $0; gsub(/<[^>]*>/, " ", text); gsub(/ +/, " ", text); print "          " text
      if (!reason) { print "This difference has no reason."; wrong = 1 }
    }
    END { exit wrong }' "$1"
}

# use_packages FEED FOLDER: lets the projects in a copy of the repository use the packages in FEED.
use_packages() {
  cp "$root/build/compat/Samples.targets" "$2/Directory.Build.targets"
  {
    echo "<Project><ItemGroup>"
    packages_in "$1" | sed -E 's|(.*) (.*)|<Packed Include="\1" Version="[\2]" />|'
    echo "</ItemGroup></Project>"
  } > "$2/Packages.props"
}

# build_against FEED PROJECT [OPTION...]: builds such projects.
build_against() {
  local feed="$1" id version restored
  shift
  # The SDK's own rules change with the SDK. Warnings of the compiler and of the packages are still errors.
  dotnet build "$@" --configuration Release --verbosity quiet -p:EnableNETAnalyzers=false \
    -p:EnforceCodeStyleInBuild=false -p:RestorePackagesPath="$work/cache" -p:RestoreAdditionalProjectSources="$feed" || return
  # Another package source may have a package with the same version.
  while read -r id version; do
    restored="$(echo "$id/$version/$id.$version.nupkg" | tr '[:upper:]' '[:lower:]')"
    [ ! -e "$work/cache/$restored" ] || cmp "$work/cache/$restored" "$feed/$id.$version.nupkg" || return
  done < <(packages_in "$feed")
}

# build_samples COMMIT...: one build for all, because its start costs more than a sample. The path in an error names the release.
build_samples() {
  local commit
  for commit in "$@"; do
    mkdir "$work/$commit" && git archive "$commit" | tar -x -C "$work/$commit" || return
    rm -rf "$work/$commit"/{src,tests,samples/Nethermind}
    use_packages "$work/feed" "$work/$commit" || return
  done
  cp global.json "$work" && cd "$work" || return
  print_solution $(find "${@/%//samples}" -name '*.csproj') > Samples.slnx
  build_against "$work/feed" Samples.slnx
}

# run_behaviours SIDE BASELINE: SIDE is a release or "checkout". BASELINE is the version of the older side.
run_behaviours() {
  local name=Orleans.Replication.Behaviours copy="$work/behaviours-$1" feed="$work/feed" sources="$root" release
  if [ "$1" != checkout ]; then
    release="$(build/build-release.sh "$1" --pack)" || return
    feed="$release/feed" sources="$release/source"
  fi
  mkdir "$copy" && tar -c --exclude bin --exclude obj global.json Directory.*.props build/Tests.props "tests/$name" \
    tests/Orleans.Replication.TestSupport/Startup | tar -x -C "$copy" && cd "$copy" || return
  use_packages "$feed" . && build_against "$feed" "tests/$name" -p:Baseline="$2" || return
  # The exit code 1 means that a behaviour has failed, and the comparison reports that. A release has rare faults that can
  # no longer be corrected, so it gets a second run. The checkout does not.
  for _ in 1 2; do
    TMPDIR="$copy" dotnet "tests/$name"/bin/Release/*/"$name.dll" "$sources"/src/Orleans.Replication.Cli/bin/Release/*/orleans-replication.dll \
      ${ONLY:-} > "$outputs/$1.txt" && return
    [ $? -eq 1 ] || return
    [ "$1" != checkout ] || return 0
  done
  return 0
}

# compare_behaviours OLD NEW
compare_behaviours() {
  local outputs="$root/artifacts/behaviours" accepted="build/compat/$1.behaviours" version side runs=() broken=0
  version="$(version_of "$1")"
  rm -rf "$outputs" && mkdir -p "$outputs" || return
  for side in "$1" "$2"; do
    run_behaviours "$side" "$version" > "$outputs/$side.log" 2>&1 &
    runs+=($!)
  done
  wait "${runs[0]}" || { tail -n 40 "$outputs/$1.log"; broken=1; }
  wait "${runs[1]}" || { tail -n 40 "$outputs/$2.log"; broken=1; }
  [ "$broken" -eq 0 ] || return
  # The list is about all behaviours of the checkout.
  [[ "$2" == checkout && -z "${ONLY:-}" ]] || accepted=""
  if [[ -n "$accepted" && "$1" == "$last" && "$mode" == --behaviours ]] && ! grep -q '^[^ ]*: FAILED: ' "$outputs/$1.txt"; then
    cp "$outputs/$1.txt" "build/compat/$1.output"
  fi
  build/compat/compare-behaviours.sh "$outputs/$1.txt" "$outputs/$2.txt" "$accepted" "$version" ||
    { grep -A 5 ' has failed: ' "$outputs/$2.log" "$outputs/$1.log" -h | head -n 60; return 1; }
}

# compare_with_stored COMMIT
compare_with_stored() {
  local name=Orleans.Replication.Behaviours version
  version="$(version_of "$1")"
  dotnet build "tests/$name" --configuration Release --verbosity quiet --no-restore --no-dependencies \
    -p:Baseline="$version" || return
  TMPDIR="$work" dotnet "tests/$name/bin/Release/net10.0/$name.dll" \
    src/Orleans.Replication.Cli/bin/Release/net10.0/orleans-replication.dll > "$work/facts" 2> "$work/facts.log"
  [ $? -le 1 ] || { tail -n 40 "$work/facts.log"; return 1; }
  build/compat/compare-behaviours.sh "build/compat/$1.output" "$work/facts" "build/compat/$1.behaviours" "$version" && return
  grep -A 5 ' has failed: ' "$work/facts.log" | head -n 60
  echo "If you have added or changed a behaviour, run 'build/compat.sh --behaviours', and commit build/compat/$1.output."
  return 1
}

check_apis() {
  local commit
  check "the tool that compares APIs" dotnet tool restore || return
  for commit in "${commits[@]}"; do
    check "$commit: public API" compare_api "$commit" && sed -n '/^        /p' "$work/output"
  done
}

# check_behaviours OLD NEW
check_behaviours() {
  check "$1: the behaviours are those of $2" compare_behaviours "$1" "$2" && cat "$work/output"
}

# run_sample COMMIT NAME
run_sample() {
  local limit=()
  command -v timeout > /dev/null && limit=(timeout --kill-after 10 300)
  cd "$work/$1" || return
  for _ in 1 2 3; do
    ${limit[@]+"${limit[@]}"} dotnet "samples/$2/bin/Release/net10.0/$2.dll" 2>&1 | tee run.log && return
    # The Bank of 43a1c2b has a race of its own: its display may ask for a silo's process before it has started.
    # Only this error is a reason for another run.
    [ "$1 $2" = "43a1c2b Bank" ] && grep -q 'No process is associated with this object' run.log || return 1
  done
  return 1
}

commits=($(sed -E '/^(#|$)/d; s/ .*//' build/releases.txt))
last="${commits[${#commits[@]} - 1]}"
mode="${1:-}"
if [ "$*" = --short ]; then
  check_apis
  check "$last: the behaviours are the stored ones" compare_with_stored "$last" && cat "$work/output"
  finish
elif [ "$mode" = --programs ]; then
  shift
elif [ "$mode" = --behaviours ]; then
  shift
  [ $# -gt 0 ] || set -- "$last"
  [[ $# -le 2 && "$1" != "${2:-}" ]] || { echo "usage: build/compat.sh --behaviours [OLD [NEW]]" >&2; exit 2; }
fi
for commit in "$@"; do
  [[ " ${commits[*]} " == *" $commit "* ]] || { echo "$commit is not a release. These are: ${commits[*]}." >&2; exit 2; }
done
[ $# -eq 0 ] || commits=("$@")
for commit in "${commits[@]}"; do
  git cat-file -e "$commit^{commit}" 2> /dev/null ||
    { echo "This clone does not have the commit $commit. For a shallow clone, run 'git fetch --unshallow'." >&2; exit 3; }
done

if [[ "$mode" != --behaviours || $# -eq 1 ]]; then
  check "the packages of this checkout" pack || finish
fi
link_cache
if [ "$mode" = --behaviours ]; then
  check_behaviours "$1" "${2:-checkout}"
  finish
fi

[ "$mode" = --programs ] || check_apis

echo "skipped samples/Nethermind, because not every package source has Nethermind.Libp2p"
if check "${commits[*]}: the samples build" build_samples "${commits[@]}"; then
  for commit in "${commits[@]}"; do
    for sample in Bank Consensus; do
      check "$commit: $sample runs to its end" run_sample "$commit" "$sample"
    done
  done
fi
[[ " ${commits[*]} " != *" $last "* ]] || check_behaviours "$last" checkout
finish
