#!/usr/bin/env bash
# Builds the site into artifacts/site: the manual, the API reference and the search. A broken link fails it.
#   build/docs.sh [--no-build] [--serve]      (--serve shows it at http://localhost:8080)
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source build/support/environment.sh

build=yes serve=no
for argument in "$@"; do
  case "$argument" in
    --no-build) build=no ;;
    --serve) serve=yes ;;
    *) echo "usage: build/docs.sh [--no-build] [--serve]" >&2; exit 2 ;;
  esac
done

# This project references all packages, so its output has them with their dependencies.
project=tests/Manual/Orleans.Replication.Docs.Tests
[ "$build" = no ] || dotnet build "$project" --configuration Release --nologo --verbosity quiet
dotnet tool restore > /dev/null

input=artifacts/site-input
rm -rf "$input" artifacts/site
mkdir -p "$input"/{assemblies,references}
cp -R docs/. "$input"
cp "$project"/bin/Release/net11.0/*.dll "$input/references"
for comments in "$project"/bin/Release/net11.0/Orleans.Replication*.xml; do
  name="$(basename "$comments" .xml)"
  [ ! -d "src/$name" ] || [ "$name" = Orleans.Replication.Values ] || cp "$comments" "${comments%.xml}.dll" "$input/assemblies"
done

mv "$input/README.md" "$input/index.md"

# The site has no source code, so links that leave docs/ go to the repository.
repository="$(sed -nE 's,.*<RepositoryUrl>(.*)<.*,\1,p' build/Package.props)"
for page in docs/*/*.md; do
  sed -e "s,](\.\./\.\./,]($repository/blob/main/,g" -e 's,](\.\./README\.md,](../index.md,g' "$page" > "$input/${page#docs/}"
done

cat > "$input/toc.yml" <<'END'
- name: Manual
  href: start/
  topicHref: start/getting-started.md
- name: API
  href: api/
- name: For contributors
  href: internals/
  topicHref: internals/architecture.md
END

# The last section of the index becomes the menu for contributors.
awk -F '[][()]' -v input="$input" '
  /^## /  { toc = input ($0 == "## For contributors" ? "/internals" : "/start") "/toc.yml"
            print "- name: " substr($0, 4) "\n  items:" > toc }
  /^- \[/ { print "  - name: " $2 "\n    href: ../" $4 > toc }' docs/README.md

# The compiler has checked the comments. docfx would warn about each parameter that replaces an inherited one.
dotnet docfx metadata "$input/docfx.json" --logLevel error
dotnet docfx build "$input/docfx.json" --warningsAsErrors --logLevel warning
[ "$serve" = no ] || dotnet docfx serve artifacts/site
