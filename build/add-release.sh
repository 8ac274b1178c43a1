#!/usr/bin/env bash
# Adds a release to the tests and to build/releases.txt.
#   build/add-release.sh COMMIT [FORMAT]
# Builds the commit, and lets that build write the data that tests/Releases/Orleans.Replication.Releases.Tests opens from then on.
# Then marks the public API of the commit as shipped, removes the accepted differences of behaviours, and raises the
# package version. Commit the result.
# FORMAT is the data format of the release. Default: that of the release before it.
# For a commit that is listed already, only its data is stored again. Needs the ports 31001 to 31009, and redis-server.
# The tests need a clock that is later than the one here: a silo declares only older incarnations of itself dead.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source build/support/environment.sh
export LC_ALL=C

refuse() { echo "$1 Nothing was changed." >&2; exit "${2:-1}"; }
version_in() { sed -n 's|.*<VersionPrefix>\(.*\)</VersionPrefix>.*|\1|p'; }
releases() { grep -v '^#' build/releases.txt; }

[[ $# -eq 1 || ($# -eq 2 && "$2" =~ ^[1-9][0-9]*$) ]] || { echo "usage: build/add-release.sh COMMIT [FORMAT]" >&2; exit 2; }
commit="$(git rev-parse --quiet --verify "$1^{commit}")" || refuse "This clone does not have the commit $1." 3
commit="${commit:0:7}"
version="$(git show "$commit:build/Package.props" | version_in)"
listed="$(releases | awk -v commit="$commit" '$1 == commit "" { print $3 }')"
format="${2:-${listed:-$(releases | awk 'END { print $3 }')}}"
if [ -n "$listed" ]; then
  [ "$format" = "$listed" ] || refuse "$commit is listed with format $listed."
else
  [[ "$version" =~ ^[0-9]+\.[0-9]+\.[0-9]+$ ]] || refuse "$commit has no VersionPrefix like 1.2.3 in build/Package.props."
  other="$(releases | awk -v version="$version" '$2 == version { print $1; exit }')"
  [ -z "$other" ] || refuse "Release $other has the package version $version already. Raise VersionPrefix, and release that commit."
  # Otherwise, API that was added after the release would count as shipped.
  git diff --quiet "$commit" -- 'src/*/PublicAPI.*.txt' || refuse "The public API has changed since $commit. Run this on a checkout of it."
fi

release="$(build/compat/build-release.sh "$commit" --pack)"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cp -R tests/Releases/Orleans.Replication.Releases.Writer/{Writer.csproj,*.cs,Application} "$work"
orleans="$(sed -n 's|.*"Microsoft.Orleans.Server" Version="\([^"]*\)".*|\1|p' "$release/source/Directory.Packages.props")"
dotnet build "$work/Writer.csproj" --configuration Release --verbosity quiet --output "$work/out" -p:DataFormat="$format" \
  -p:ReleaseVersion="0.0.0-r$commit" -p:ReleaseNumber="$version" -p:OrleansVersion="$orleans" \
  -p:RestoreAdditionalProjectSources="$release/feed"
tool="$(ls "$release"/source/src/Orleans.Replication.Cli/bin/Release/*/orleans-replication.dll)"
dotnet "$work/out/Orleans.Replication.Releases.Tests.dll" "$format" "$tool" "$work/data.tar.gz"
archive="tests/Releases/Orleans.Replication.Releases.Tests/Stored/$commit.tar.gz"
mv "$work/data.tar.gz" "$archive"
echo "Wrote $archive."

# The samples of this checkout must read the states of the release's samples.
for contracts in $(git ls-tree -r --name-only "$commit" samples | grep '/StateContracts\.txt$'); do
  stored="tests/Manual/Orleans.Replication.Samples.Tests/Stored/$commit/$(basename "$(dirname "$contracts")").txt"
  mkdir -p "$(dirname "$stored")"
  git show "$commit:$contracts" > "$stored"
done
[ -z "$listed" ] || exit 0

echo "$commit $version $format" >> build/releases.txt
# The behaviours are compared with this release from now on. It has the differences that were accepted so far.
rm -f build/compat/*.{behaviours,output}
for unshipped in src/*/PublicAPI.Unshipped.txt; do
  shipped="${unshipped%Unshipped.txt}Shipped.txt"
  # A line '*REMOVED*X' takes X out of the shipped API.
  {
    echo '#nullable enable'
    awk 'sub(/^\*REMOVED\*/, "") { removed[$0] = 1; next } NF && !/^#/ { kept[$0] = 1 }
         END { for (line in kept) if (!(line in removed)) print line }' "$shipped" "$unshipped" | sort
  } > "$work/api"
  cp "$work/api" "$shipped"
  echo '#nullable enable' > "$unshipped"
done

# The version of the release must not be used for later commits. The templates name the version too.
if [ "$(version_in < build/Package.props)" = "$version" ]; then
  next="$(echo "$version" | awk -F . '{ print $1 "." ($2 + 1) ".0" }')"
  for file in build/Package.props $(git ls-files 'templates/*.csproj'); do
    sed -e "s|<VersionPrefix>$version<|<VersionPrefix>$next<|" \
      -e "/Include=\"Orleans\.Replication/s|Version=\"$version\"|Version=\"$next\"|" "$file" > "$work/file"
    cp "$work/file" "$file"
  done
fi
echo "Added $commit as $version, format $format. The next version is $(version_in < build/Package.props)."
echo "Now run 'build/compat.sh --behaviours'. It stores the release's output, which the gate needs."
