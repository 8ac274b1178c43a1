#!/usr/bin/env bash
# Installs the programs that tests need (docs/internals/testing.md), on Debian or Ubuntu. Uses sudo unless it runs as root.
#   build/support/install-tools.sh [--all | PART...]      (the parts of .ci/run; default: gate long drills)
# SeaweedFS needs micromamba, and Azurite needs npm. They go into folders that build/support/environment.sh adds to the PATH.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source build/support/environment.sh

missing=()
status=0
parts="${*:-gate long drills}"

# is_for PART...: true if one of these parts is chosen.
is_for() {
  local part
  for part in --all "$@"; do
    [[ " $parts " != *" $part "* ]] || return 0
  done
  return 1
}

# need PROGRAM PACKAGE...
need() {
  PATH="$PATH:/usr/sbin" command -v "$1" > /dev/null || missing+=("${@:2}")
}

as_root() {
  if [ "$EUID" -eq 0 ]; then "$@"; else sudo --non-interactive "$@"; fi
}

need cc gcc libc6-dev
if is_for gate && [ -e /dev/fuse ]; then
  need bindfs bindfs
fi
if is_for long drills longest; then
  need nft nftables
  need tc iproute2
  compgen -G '/usr/lib/postgresql/*/bin/initdb' > /dev/null || missing+=(postgresql)
fi
if is_for long drills longest programs; then
  need sysctl procps
  need curl curl
fi
if is_for long longest; then
  need redis-server redis-server
  need mariadbd mariadb-server-core
fi
if is_for long longest programs; then
  need chromium chromium
fi
is_for longest && need prometheus prometheus
is_for rare && need spin spin

if [ "${#missing[@]}" -gt 0 ]; then
  # The tests start their own servers. This policy keeps the packages from starting theirs.
  policy=/usr/sbin/policy-rc.d
  if [ ! -e "$policy" ] && printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" > /dev/null; then
    trap 'as_root rm -f "$policy"' EXIT
    as_root chmod +x "$policy"
  fi
  as_root apt-get update -qq &&
    as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" > /dev/null ||
    { echo "Could not install: ${missing[*]}. Their tests are skipped."; status=1; }
fi

if is_for long longest && ! command -v weed > /dev/null; then
  micromamba create --quiet --yes --prefix "$seaweed" --channel conda-forge seaweedfs ||
    { echo "Could not install SeaweedFS with micromamba. The test of backups in S3 is skipped."; status=1; }
fi

if is_for long longest && ! command -v azurite > /dev/null; then
  npm ci --ignore-scripts --no-audit --no-fund --loglevel error --prefix build/support/azurite ||
    { echo "Could not install Azurite with npm. The tests of Azure Storage are skipped."; status=1; }
fi
exit "$status"
