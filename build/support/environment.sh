# Settings and functions of the scripts that build and test. They read this file with "source". Benchmarks never do.

# The scripts read the output of the SDK, so it has to be English.
export DOTNET_CLI_UI_LANGUAGE=en DOTNET_NOLOGO=1 DOTNET_CLI_TELEMETRY_OPTOUT=1

# The compiler, the tests and their silos are short-lived processes that share a few cores. With the runtime's defaults,
# they spend much of their time on optimizations that never pay off, and on spinning. The numbers are hexadecimal.
export DOTNET_TieredPGO=0 DOTNET_TC_CallCountThreshold=1000 DOTNET_EnableWriteXorExecute=0
export DOTNET_gcServer=0 DOTNET_ThreadPool_UnfairSemaphoreSpinLimit=0

# Each program has 150 MB of libraries beside it. Copies of them would be 3 GB, which the flushes of the tests then wait for.
export CreateHardLinksForCopyLocalIfPossible=true

# build/support/install-tools.sh puts the server for the test of backups in S3 here, and Azurite into build/support/azurite.
seaweed="${XDG_CACHE_HOME:-$HOME/.cache}/orleans-replication/seaweedfs"
export PATH="$PATH:$seaweed/bin:$PWD/build/support/azurite/node_modules/.bin"

# print_solution PROJECT...: prints a .slnx file. Each project has a folder of its own, so two may have the same name.
print_solution() {
  printf '%s\n' "$@" | awk 'BEGIN { print "<Solution>" } END { print "</Solution>" }
    { print "<Folder Name=\"/" NR "/\"><Project Path=\"" $0 "\" /></Folder>" }'
}

# timed NAME COMMAND...: runs the command, and adds a line with its duration and its processor time to the file $DURATIONS.
timed() (
  TIMEFORMAT="%0R %0U %0S $1"
  shift
  { time "$@" 2>&3 3>&-; } 3>&2 2>> "${DURATIONS:-/dev/null}"
)

# print_counts PASSED FAILED SKIPPED: prints the last line of a run.
print_counts() {
  if [ "$3" -gt 0 ]; then
    echo "$1 passed, $2 failed, $3 skipped"
  else
    echo "$1 passed, $2 failed"
  fi
}
