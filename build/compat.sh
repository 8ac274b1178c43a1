#!/usr/bin/env bash
# Checks that programs of the last release in build/releases.txt work with this checkout.
#   build/compat.sh                 (the part 'programs': steps 1 to 3)
#   build/compat.sh --behaviours    (only step 3, and it writes the file for step 4)
#   build/compat.sh --short         (the gate: step 4; needs a build in Release, and builds no release)
# 1. The samples and the template of the release, with only a new target framework, are built against the packages. Bank and Consensus run to their
#    end, and the tests of the template pass.
# 2. The C# code in the manual of the release compiles.
# 3. tests/Releases/Orleans.Replication.Behaviours is built against the packages of the release and against these. Both must
#    print the same. build/compat/COMMIT.behaviours lists the accepted differences, each with a quote of the changelog.
#    ONLY="Events Health" runs only the behaviours with such a name. The outputs stay in artifacts/behaviours.
# 4. The behaviours of this build are compared with build/compat/COMMIT.output, which the release has printed.
#    Run --behaviours after you have added or changed a behaviour.
# The last line is "N passed, N failed". The exit code is 1 after a failure, and 3 if this clone lacks the release.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source build/support/environment.sh

root="$PWD"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
read -r last last_version _ < <(tail -n 1 build/releases.txt)
mode="$*"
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

# Prints "ID VERSION" for each package in a folder.
packages_in() {
  (cd "$1" && printf '%s\n' *.nupkg) | sed -E 's/\.nupkg$//; s/\.([0-9])/ \1/'
}

pack() {
  mkdir -p artifacts && cd artifacts || return
  print_solution $(ls ../src/*/*.csproj | grep -v Nethermind) > Packages.slnx &&
    dotnet pack Packages.slnx --configuration Release --verbosity quiet --output "$work/feed" -p:ToolForThisPlatform=true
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

# unpack FOLDER [TREE]: copies the release, or this part of it. As the changelog asks, the copy gets this target framework.
unpack() {
  local framework file
  mkdir "$1" && git archive "$last:${2:-}" | tar -x -C "$1" && cp global.json "$1" || return
  framework="$(grep -o '<TargetFramework>[^<]*' Directory.Build.props)"
  while IFS= read -r file; do
    sed "s|<TargetFramework>net[0-9][^<]*|$framework|" "$file" > "$work/project" && cp "$work/project" "$file" || return
  done < <(find "$1" -name '*.csproj' -o -name Directory.Build.props)
}

build_samples() {
  unpack "$work/release" && cd "$work/release" || return
  rm -rf src tests samples/Nethermind
  use_packages "$work/feed" . || return
  print_solution $(find samples -name '*.csproj') > Samples.slnx
  build_against "$work/feed" Samples.slnx
}

# run_program FOLDER NAME
run_program() {
  local limit=()
  command -v timeout > /dev/null && limit=(timeout --kill-after 10 300)
  # A Release build founds no cluster by itself. This is the changelog's step for data that does not matter.
  cd "$1" && Orleans__Replication__RequireExistingCluster=false ${limit[@]+"${limit[@]}"} dotnet "bin/Release/net11.0/$2.dll"
}

# As a user upgrades the project: only the target framework and the versions of the packages change.
test_template() {
  local version project
  version="$(packages_in "$work/feed" | awk '$1 == "Orleans.Replication" { print $2 }')"
  unpack "$work/template" templates/Orleans.Replication.Templates/Silo && cd "$work/template" || return
  for project in *.csproj Tests/*.csproj; do
    sed "/Include=\"Orleans\.Replication/s|Version=\"[^\"]*\"|Version=\"$version\"|" "$project" > "$work/project" || return
    cp "$work/project" "$project"
  done
  build_against "$work/feed" Tests && run_program Tests ReplicatedSilo.Tests
}

compile_manual() {
  local name=Orleans.Replication.Docs.Tests
  unpack "$work/manual" && dotnet build "tests/Manual/$name" --configuration Release --verbosity quiet || return
  MANUAL_ROOT="$work/manual" dotnet "tests/Manual/$name/bin/Release/net11.0/$name.dll" -noColor -class "$name.SampleTests"
}

# run_behaviours SIDE: the commit of the release, or "checkout".
run_behaviours() {
  local name=Orleans.Replication.Behaviours copy="$work/behaviours-$1" feed="$work/feed" sources="$root" release
  if [ "$1" != checkout ]; then
    release="$(build/compat/build-release.sh "$1" --pack)" || return
    feed="$release/feed" sources="$release/source"
  fi
  mkdir "$copy" && tar -c --exclude bin --exclude obj global.json Directory.*.props build/Tests.props "tests/Releases/$name" \
    tests/Orleans.Replication.TestSupport/Startup | tar -x -C "$copy" && cd "$copy" || return
  use_packages "$feed" . && build_against "$feed" "tests/Releases/$name" || return
  # The exit code 1 means that a behaviour has failed, and the comparison reports that. A release has rare faults that can
  # no longer be corrected, so it gets a second run. The checkout does not.
  for _ in 1 2; do
    TMPDIR="$copy" dotnet "tests/Releases/$name"/bin/Release/*/"$name.dll" "$sources"/src/Orleans.Replication.Cli/bin/Release/*/orleans-replication.dll \
      ${ONLY:-} > "$outputs/$1.txt" && return
    [ $? -eq 1 ] || return
    [ "$1" != checkout ] || return 0
  done
  return 0
}

compare_behaviours() {
  local outputs="$root/artifacts/behaviours" accepted="build/compat/$last.behaviours" side runs=() broken=0
  rm -rf "$outputs" && mkdir -p "$outputs" || return
  for side in "$last" checkout; do
    run_behaviours "$side" > "$outputs/$side.log" 2>&1 &
    runs+=($!)
  done
  wait "${runs[0]}" || { tail -n 40 "$outputs/$last.log"; broken=1; }
  wait "${runs[1]}" || { tail -n 40 "$outputs/checkout.log"; broken=1; }
  [ "$broken" -eq 0 ] || return
  # The list is about all behaviours.
  [ -z "${ONLY:-}" ] || accepted=""
  if [[ -n "$accepted" && "$mode" == --behaviours ]] && ! grep -q '^[^ ]*: FAILED: ' "$outputs/$last.txt"; then
    cp "$outputs/$last.txt" "build/compat/$last.output"
  fi
  build/compat/compare-behaviours.sh "$outputs/$last.txt" "$outputs/checkout.txt" "$accepted" "$last_version" ||
    { grep -A 5 ' has failed: ' "$outputs/checkout.log" "$outputs/$last.log" -h | head -n 60; return 1; }
}

compare_with_stored() {
  local name=Orleans.Replication.Behaviours
  dotnet build "tests/Releases/$name" --configuration Release --verbosity quiet --no-restore --no-dependencies || return
  TMPDIR="$work" dotnet "tests/Releases/$name/bin/Release/net11.0/$name.dll" \
    src/Orleans.Replication.Cli/bin/Release/net11.0/orleans-replication.dll > "$work/facts" 2> "$work/facts.log"
  [ $? -le 1 ] || { tail -n 40 "$work/facts.log"; return 1; }
  build/compat/compare-behaviours.sh "build/compat/$last.output" "$work/facts" "build/compat/$last.behaviours" "$last_version" && return
  grep -A 5 ' has failed: ' "$work/facts.log" | head -n 60
  echo "If you have added or changed a behaviour, run 'build/compat.sh --behaviours', and commit build/compat/$last.output."
  return 1
}

case "$mode" in
  --short)
    check "$last: the behaviours are the stored ones" compare_with_stored && cat "$work/output"
    finish
    ;;
  "" | --behaviours) ;;
  *) echo "usage: build/compat.sh [--behaviours | --short]" >&2; exit 2 ;;
esac
git cat-file -e "$last^{commit}" 2> /dev/null ||
  { echo "This clone does not have the commit $last. For a shallow clone, run 'git fetch --unshallow'." >&2; exit 3; }

check "the packages of this checkout" pack || finish
link_cache
if [ "$mode" != --behaviours ]; then
  echo "skipped samples/Nethermind, because not every package source has Nethermind.Libp2p"
  if check "$last: the samples build" build_samples; then
    for sample in Bank Consensus; do
      check "$last: $sample runs to its end" run_program "$work/release/samples/$sample" "$sample"
    done
  fi
  check "$last: the template builds, and its tests pass" test_template
  check "$last: the code in the manual compiles" compile_manual
fi
check "$last: the behaviours are those of the checkout" compare_behaviours && cat "$work/output"
finish
