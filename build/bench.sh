#!/usr/bin/env bash
# Measures, and prints tables and one JSON object as the last line. All sides of a comparison run in alternating rounds of one run.
#   build/bench.sh [storage] [--quick] [--parts NAME...] [--picture docs/images/storage.svg] [--json FILE]
#                                                         a durable write of 256 bytes at 1, 16, 64 and 256 callers: Orleans' grain storage on this library, on Redis
#                                                         (appendfsync always) and on PostgreSQL; ApplyAsync beside a put into a three-member etcd; also reads,
#                                                         new keys, larger values and Redis with replicas. About 15 minutes, 8 with --quick. Systems that are not installed are left out:
#                                                         apt-get install redis-server postgresql etcd-server linux-perf (which counts synchronous writes)
#     ... --parts hot-reads new-grains orders             only reads with a ReadLease, new grains, and orders of 20 and 300 lines, as JSON and binary
#   build/bench.sh storage --settings NAME=VALUE ...      the same grain storage write on silos with one environment variable each, beside silos with the defaults
#   build/bench.sh against COMMIT [--quick]               the same calls of grain storage on silos of this checkout beside silos of a commit; also an operation
#                                                         of a replicated grain, and a method beside an operation as a class (--parts operations)
#     ... --round-trip-ms 1 --flush-ms 1.5                storage or against: with the links and disks of a real cluster, for all systems (needs a C compiler)
#     ... --hot-grain                                     storage or against: all callers change one replicated grain, beside an ordinary
#                                                         and a batching grain on Redis, and one key of etcd
#     ... --ordinary --callers 16                         storage or against: new grains with the Raft directory as default, as in the README, beside Redis
#                                                         with Orleans' directory and with a Redis directory; also writes and reads of active grains.
#                                                         With --parts new-grains or --parts reads, only the one or the other
#     ... --warm-up-seconds N                             storage or against: limits the warm-up, which otherwise lasts until the silos compile no more
#     ... --states 300000 [--read-ms 5]                   storage or against: writes of more states than the caches hold, also with slow disk reads
#   build/bench.sh hot [--round-trip-ms 1 --flush-ms 1.5] callers in three silos change one state, with and without [BatchedOperations], beside a grain that
#                                                         batches its writes to one Redis, and to Redis with two replicas; then a small grain beside each
#     ... --sides batched single redis redis3             only these sides. The first is compared with the others
#     ... --states seats bytes [--seats N]                only these states: 2,000 seats in a dictionary, and 256 bytes
#     ... [--callers N...] [--rounds N] [--seconds N] [--warm-up-seconds N]
#   build/bench.sh storage --shards 16                    the same grain storage write on a set of 16 shards beside one group, on the same three silos
#   build/bench.sh day [--rounds N] [--json FILE]         the failed and the slow calls of a shop, and the warnings of its silos, while they are deployed, crash or
#                                                         vanish; beside Redis with Orleans' directory and with a Redis directory. About 30 minutes
#     ... --events FirstMinute Steady Deploy SlowStop Crash Outage Vanish Pause NewDisk Cold [--repeat N]
#     ... --sides Raft RaftDefault Redis RedisDirectory Postgres [--postgres-programs DIR]
#     ... [--stored N] [--active N] [--reminders N] [--rate N]
#   build/bench.sh day --ready-to-run ...                 the same, with a shop that is compiled in advance. All silos inherit variables such as DOTNET_TieredPGO
#   build/bench.sh against COMMIT day ...                 the same, but only with the library of that commit
#   build/bench.sh recovery [--megabytes N]               a silo that loses its disk gets a state of 500 MB back, and the writes meanwhile
#     ... --missed-megabytes N --heap-megabytes N         also counts the snapshots after an absence; limits the heap of the silos
#     ... --round-trip-ms 80                              a standby behind a link that delays packets, beside plain TCP (needs Linux and root)
#   build/bench.sh json                                   the decoding of an order as JSON, with each kind of correction, beside plain Orleans
#   build/bench.sh checks                                 the encoding of an order with its check, if its class is proven and if it is compared
#   build/bench.sh growth [SIZES...] [--states N...] [--only collections|states]
#                                                         time and logged bytes of each operation of a collection at 10,000, 100,000 and 1,000,000 items, and of a
#                                                         queue that as many items have passed through; then writes, reads and the memory of a silo with 200,000 and
#                                                         2,000,000 grain states of 1 KiB. About 8 minutes, and 20 GB of disk
#   build/bench.sh indexes [--states N] [--rounds N]      queries, writes and builds of an index with 100,000 and a million states of 1 KiB, beside PostgreSQL
#                                                         with an index on a JSON member. About 15 minutes, and 10 GB of disk
#   build/bench.sh jobs [--states N] [--rounds N]         an import, a build of two indexes, their audit and a deletion of 200,000 states; a queue; a restart; triggers
#                                                         and unique keys; a conversion. Each job runs beside other writes. About 8 minutes for each of 3 rounds
#     ... --parts Data Queue Start Writes Conversion      only these parts
#   build/bench.sh against COMMIT jobs ...                the same, with the silos and the tool of both commits in turn
#   build/bench.sh feeds [--states N] [--rounds N]        the processor time of a write with and without a feed, and how soon a reader gets a change. 2 minutes
#   build/bench.sh storage --directory                    calls and new grains with the Raft directory for all grains, beside Orleans' default directory
#   build/bench.sh directory [--grains N...] [--rounds N] a silo with 20,000 and 200,000 active grains: its stop, and the cleanup after its loss
#     ... --only-kills                                    only the cleanup
#   build/bench.sh streams [--events N] [--rounds N]      published events a second, until their delivery, beside Orleans' memory streams
#   build/bench.sh streams --idle 100000 [--rounds N]     the processor time of an event beside that many idle streams, and beside 1,000
#   build/bench.sh overload [--impatient] [--one-process] 30,000 callers on silos with the heap of a small container, beside their peak rate
#     ... --batched                                       all of them book seats of one batched state
#   build/bench.sh groups [--shards N...]                 what idle shards cost three silos: start, processor time, memory
#   build/bench.sh data [COUNT]                           a million states of 1 KiB on three silos, with the tool: import, list, export, backup, the move to 16 shards
#                                                         under load, a restore, and the deletion by type; each with its time and the peak memory of tool and silos
#   build/bench.sh data [COUNT] --replace                 only its last step: replaces a dictionary of COUNT items, and one of a tenth
#   build/bench.sh against COMMIT data [COUNT]            only its import, with the silos and the tool of this commit and of another one in turn
#   build/bench.sh sql [COUNT...] [--rounds N]            'sql' beside 'export' for 20,000 and 200,000 small states, binary and JSON: the median times, the peak
#                                                         memory of tool and silos, and the longest write during a query
#   build/bench.sh against COMMIT indexes                 queries, writes and a build of an index, on silos of both commits in turn
#   build/bench.sh points [--states N...] [--writes N]    recovery points with 100,000 and a million states: their size, 'merge', 'state history' and 'state revert'; then
#                                                         writes with and without points, and the holds of one group and of 16 shards. About 12 minutes
set -euo pipefail
root="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)"
project="$root/tests/Orleans.Replication.Benchmarks"
command=storage
case "${1:-}" in
  storage | hot | against | day | recovery | growth | indexes | jobs | feeds | directory | streams | overload | groups | data | sql | points | json | checks) command="$1"; shift ;;
esac

# use_shop FOLDER [--ready-to-run]: builds the application of 'day'.
use_shop() {
  local output="$1/bin/Release/net11.0"
  if [ "${2:-}" = --ready-to-run ]; then
    output="$root/artifacts/ready-to-run"
    dotnet publish "$1" -c Release -v q --nologo --use-current-runtime -p:PublishReadyToRun=true -o "$output" >&2
  else
    dotnet build "$1" -c Release -v q --nologo >&2
  fi
  arguments=(--work "$root/artifacts/$command" --shop "$output/Orleans.Replication.Benchmarks.Shop.dll")
}

# add_archive FOLDER: builds the application of 'jobs', and the tool of its commit.
add_archive() {
  local tool="$1/../../../src/Orleans.Replication.Cli"
  dotnet build "$1" -c Release -v q --nologo -p:RunAnalyzers=false >&2
  dotnet build "$tool" -c Release -v q --nologo -p:RunAnalyzers=false >&2
  arguments+=(--archive "$1/bin/Release/net11.0/Orleans.Replication.Benchmarks.Archive.dll" --tool "$tool/bin/Release/net11.0/orleans-replication.dll")
}

# copy_application NAME: puts an application of this checkout into the sources of the other commit, at the same depth.
copy_application() {
  mkdir -p "$other/tests/applications/$1"
  cp -p "$project/$1"/*.cs* "$other/tests/applications/$1"
}

arguments=()
case "$command" in
  # The data lies beside the code and not in /tmp, which may be a memory disk: a write has to pay for its flush.
  storage | hot | recovery | growth | indexes | feeds | directory | streams | overload | groups | data | sql | points) arguments=(--work "$root/artifacts/$command") ;;
  day)
    use_shop "$project/Shop" "${1:-}"
    [ "${1:-}" != --ready-to-run ] || shift
    ;;
  jobs)
    arguments=(--work "$root/artifacts/jobs")
    add_archive "$project/Archive"
    ;;
  against)
    commit="$(git -C "$root" rev-parse --verify --short "${1:?usage: build/bench.sh against COMMIT}^{commit}")"
    shift
    other="$root/artifacts/commits/$commit"
    [ -d "$other" ] || { mkdir -p "$other" && git -C "$root" archive "$commit" | tar -x -C "$other"; }
    # Both sides run on the same runtime. Its SDK may have new warnings for the other commit.
    cp "$root/global.json" "$other"
    git -C "$root" show "$commit:Directory.Build.props" |
      sed 's|<TargetFramework>[^<]*|<TargetFramework>net11.0|; /TreatWarningsAsErrors/d' > "$other/Directory.Build.props"
    if [ "${1:-}" = day ]; then
      command=day
      shift
      copy_application Shop
      use_shop "$other/tests/applications/Shop"
    elif [ "${1:-}" = jobs ]; then
      command=jobs
      shift
      arguments=(--work "$root/artifacts/jobs")
      add_archive "$project/Archive"
      copy_application Archive
      add_archive "$other/tests/applications/Archive"
    else
      other="$other/tests/Orleans.Replication.Benchmarks"
      dotnet build "$other" -c Release -v q --nologo -p:RunAnalyzers=false >&2
      arguments=(--work "$root/artifacts/against" --against "$other/bin/Release/net11.0/Orleans.Replication.Benchmarks.dll")
      command=storage
      case "${1:-}" in data | indexes) command="$1"; shift ;; esac
    fi
    ;;
esac

dotnet build "$project" -c Release -v q --nologo >&2
exec dotnet run -c Release --no-build --project "$project" -- "$command" ${arguments[@]+"${arguments[@]}"} "$@"
