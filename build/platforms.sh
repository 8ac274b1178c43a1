#!/usr/bin/env bash
# Runs the product on stand-ins for other platforms (docs/reference/platforms.md). Needs root on Debian or Ubuntu, x64.
#   build/platforms.sh [--no-build] [PART...]
#     windows      under Wine: the demonstration, the tests of held files, locks and restarts, and a drill of two such silos with a Linux silo
#     arm64        under QEMU: a silo that keeps its state over a kill and a restart
#     kubernetes   the manifest and rollout.sh on a real API server with its controllers
#     backups      scheduled backups and a restore with SeaweedFS (S3) and Azurite; migrations with Azurite
# It installs its tools from Debian, conda-forge (with micromamba), NuGet and npm, into $PLATFORMS. Each check then runs
# with only a loopback network, and leaves no process behind. The last line is "N passed, N failed".
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source build/support/environment.sh
source build/platforms/install.sh

builds=yes
[ "${1:-}" != --no-build ] || { builds=no; shift; }
[ $# -gt 0 ] || set -- windows arm64 kubernetes backups
for part; do
  declare -F "install_$part" > /dev/null || { echo "usage: build/platforms.sh [--no-build] [windows] [arm64] [kubernetes] [backups]" >&2; exit 2; }
done
[ "$EUID" -eq 0 ] || { echo "It needs root, for its packages and its network namespaces." >&2; exit 2; }

passed=0 failed=0
logs=$PWD/artifacts/platforms
mkdir -p "$logs"

# The portable build runs unchanged on each platform.
program() { echo "$PWD/$1/bin/Release/net11.0/${2:-$(basename "$1")}.dll"; }
silo=$(program samples/KeyValue) tool=$(program src/Orleans.Replication.Cli orleans-replication)

# check NAME COMMAND...
check() {
  local log="$logs/${1// /-}.log" began=$SECONDS
  if timeout --signal KILL 20m unshare --net --pid --fork --kill-child --mount-proc \
    sh -c 'ip link set lo up && "$@"' sh "${@:2}" < /dev/null 2>&1 | cat > "$log"; then
    passed=$((passed + 1))
    echo "passed: $1 ($((SECONDS - began)) s)"
  else
    failed=$((failed + 1))
    echo "FAILED: $1; see $log"
    tail -n 20 "$log"
  fi
}

check_windows() {
  local wine=(sh -c 'wineserver --persistent && "$@"' sh)
  check "demonstration under Wine" "${wine[@]}" wine dotnet "$(program samples/Bank)"
  check "held files under Wine" "${wine[@]}" wine dotnet "$(program tests/Libraries/Orleans.Replication.Raft.Tests)" -noColor -class '*.HeldFileTests'
  check "locks under Wine" "${wine[@]}" wine dotnet "$(program tests/Libraries/Orleans.Replication.Raft.Tests)" -noColor \
    -class '*.LockIdentityTests' -trait- System=Linux

  # Wine's services must start first. Otherwise they inherit the pipes of a silo, and its test waits for them.
  check "restarts under Wine" "${wine[@]}" sh -c 'wine wineboot > /dev/null 2>&1 && "$@"' sh \
    env NEMESIS_LAUNCHER=wine dotnet "$(program tests/Faults/Orleans.Replication.Nemesis)" -noColor -class '*.FormerProcessTests'
  check "drill under Wine" "${wine[@]}" build/platforms/drill.sh windows "$silo" "$tool"
}

check_arm64() { check "restart on arm64" build/platforms/drill.sh arm64 "$silo" "$tool"; }

check_kubernetes() { check "Kubernetes" build/platforms/kubernetes.sh; }

check_backups() {
  check "backups" dotnet "$(program tests/Libraries/Orleans.Replication.Tests)" -noColor -failSkips \
    -class '*.S3BackupTests' -class '*.AzureBackupTests' -class '*.AzureMoveTests'
}

if [ "$builds" = yes ]; then
  dotnet build Orleans.Replication.slnx --configuration Release --verbosity quiet || { echo "0 passed, 1 failed"; exit 1; }
fi
for part; do
  # A failed command ends only this subshell.
  (set -e; "install_$part") > "$logs/install-$part.log" 2>&1
  if [ $? -eq 0 ]; then
    "check_$part"
  else
    failed=$((failed + 1))
    echo "FAILED: the tools for $part cannot be installed"
    tail -n 20 "$logs/install-$part.log"
  fi
done
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
