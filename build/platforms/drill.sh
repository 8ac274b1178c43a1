#!/usr/bin/env bash
# drill.sh windows|arm64 KeyValue.dll orleans-replication.dll      Called by build/platforms.sh.
# Runs silos of another platform, in a folder with a space and letters outside ASCII. Each step must keep all values.
set -euo pipefail
drill=$1 silo=$2 tool=$3
work=$(mktemp -d -t 'Zoë 日本 XXXX')
cd "$work"
trap 'status=$?; [ $status -eq 0 ] || tail -n 30 silo*.log; cd /; rm -rf "$work"; exit $status' EXIT
export Orleans__Replication__AdminToken=the-token-of-this-drill ORLEANS_REPLICATION_TOKEN=the-token-of-this-drill
export ORLEANS_REPLICATION_AT=localhost:4001 DOTNET_ROOT_X64=
pids=() values=0
mkdir values

say() { printf '%4d s  %s\n' "$SECONDS" "$*"; }

# Each of these three replaces its shell, so that a kill reaches the program.
linux() { exec dotnet "$@"; }
windows() { exec wine dotnet "$@"; }
arm64() {
  # As the SDK does, write the name of the program over the placeholder in the launcher: the hash of "foobar".
  local root=$PLATFORMS/linux-arm64 launcher=${1%.dll}.arm64
  NAME=$(basename "$1") PLACE=$(printf foobar | sha256sum | cut -c 1-64) \
    perl -0777 -pe 's/$ENV{PLACE}/pack("a64", $ENV{NAME})/e' "$root/apphost" > "$launcher"
  chmod +x "$launcher"
  DOTNET_ROOT_ARM64=$root DOTNET_GCHeapHardLimit=0x80000000 DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1 \
    exec qemu-aarch64 -cpu cortex-a72 -L /usr/aarch64-linux-gnu -E "LD_LIBRARY_PATH=$root/libraries/lib" "$launcher" "${@:2}"
}

# ask SYSTEM ARGUMENT...: runs the tool.
ask() { say "$1: ${*:2}" >&2; ("$1" "$tool" "${@:2}"); }

http() { curl --silent --fail --noproxy '*' --max-time 60 "http://127.0.0.1:808$1/$2" "${@:3}"; }

await() {
  local end=$((SECONDS + 300)) pid
  until "$@" > /dev/null; do
    [ "$SECONDS" -lt "$end" ] || { echo "Gave up: $*"; exit 1; }
    for pid in "${pids[@]}"; do
      kill -0 "$pid" || { echo "A silo has ended."; exit 1; }
    done
    sleep 0.5
  done
}

# start NUMBER SYSTEM [OPTION...]
start() {
  "$2" "$silo" --data "silo$1" --silo-port "1111$1" --gateway-port "3000$1" --http "808$1" \
    --listen "/ip4/127.0.0.1/tcp/400$1" "${@:3}" >> "silo$1.log" 2>&1 &
  pids[$1]=$!
}

stop() {
  local number
  for number; do
    kill -KILL "${pids[$number]}"
    wait "${pids[$number]}" 2> /dev/null || true
    unset "pids[$number]"
  done
}

# write COUNT BYTES
write() {
  local last=$((values + $1))
  for ((; values < last; values++)); do
    head -c "$2" /dev/urandom > "values/$values"
    await http 1 "kv/$values" --request PUT --data-binary "@values/$values"
  done
}

# expect NUMBER TEXT: this silo returns each value.
expect() {
  local key
  await http "$1" health/ready
  for ((key = 0; key < values; key++)); do
    await http "$1" "kv/$key" --output read
    cmp read "values/$key"
  done
  say "ok: $2, $values values"
}

if [ "$drill" = arm64 ]; then
  start 1 arm64
  await http 1 health/ready
  write 10 100
  await http 1 admin/snapshot --request POST
  write 10 70000
  stop 1
  start 1 arm64
  expect 1 "a restart on arm64"
  stop 1
  ask linux verify silo1
  exit
fi

export Orleans__Replication__Backups__Folder=scheduled Orleans__Replication__Shards__orders__Count=2
systems=([1]=windows [2]=windows [3]=linux)
peers=$(for number in 1 2 3; do
  echo "/ip4/127.0.0.1/tcp/400$number/p2p/$(ask "${systems[number]}" keygen --data "silo$number" | tr -d '\r')"
done | paste -sd ,)
for number in 1 2 3; do
  start "$number" "${systems[number]}" --peers "$peers"
done
await http 1 health/ready
write 20 100
expect 2 "a mixed cluster"
await compgen -G 'scheduled/*.backup'
if ask windows verify silo1; then echo "The tool has opened a folder that is in use."; exit 1; fi

# Text goes through a pipe as ASCII.
await http 1 kv/k%C3%B6ln --request PUT --data-binary text
ask windows export - | cat > piped.jsonl
grep --quiet --fixed-strings 'k\u00f6ln' piped.jsonl
if LC_ALL=C grep --perl-regexp '[^\x00-\x7f]' piped.jsonl; then exit 1; fi

stop 2
for _ in 1 2; do
  write 20 1048576
  await http 1 admin/snapshot --request POST
  await http 3 admin/snapshot --request POST
done
rm -r silo2/groups silo2/log
start 2 windows --peers "$peers"
expect 2 "a Windows silo gets its data back from a snapshot"
ask windows compact
ask windows backup whole.backup
ask linux verify whole.backup
ask windows export all.jsonl --from whole.backup

stop 1 2 3
ask linux verify silo2
ask windows recover --data silo3 --all --i-accept-data-loss
start 3 windows
expect 3 "Windows recovers the folder of a Linux silo"
stop 3
ask windows restore whole.backup --data silo1 --replace
start 1 windows
expect 1 "Windows restores the backup"
stop 1
