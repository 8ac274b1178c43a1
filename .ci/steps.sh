# Runs the steps of .ci/run, and counts their results. A step counts as one test, unless it runs tests itself.

output="$(mktemp -d)"
trap 'rm -rf "$output"' EXIT
export DURATIONS="$output/durations"
passed=0
failed=0
skipped=0
problems=()
background_names=()

# The compiler's server is no child of this script. So this is the time of the whole machine; 0 on other systems than Linux.
processor_seconds() {
  awk '$1 == "cpu" { printf "%d", ($2 + $3 + $4 + $7 + $8) / 100 }' /proc/stat 2> /dev/null || echo 0
}

first_processor_second="$(processor_seconds)"

processor_minutes() {
  echo $((($(processor_seconds) - first_processor_second + 30) / 60))
}

heading() {
  printf '\n== %s (after %d:%02d, %d processor minutes)\n' "$1" $((SECONDS / 60)) $((SECONDS % 60)) "$(processor_minutes)"
}

# count_step NAME EXIT-CODE: the variable skip_code has the code with which the step reports that it cannot run here.
count_step() {
  case "$2" in
    0) passed=$((passed + 1)) ;;
    "${skip_code:-0}") skipped=$((skipped + 1)) ;;
    *)
      failed=$((failed + 1))
      problems+=("The step '$1' has failed: see its output above.")
      return 1
      ;;
  esac
}

# check NAME COMMAND...
check() {
  heading "$1"
  timed "$@"
  count_step "$1" $?
}

# check_in_background NAME COMMAND...: wait_for_background prints its output.
check_in_background() {
  timed "$1 (background)" "${@:2}" > "$output/$1" 2>&1 &
  background_names[$!]="$1"
}

wait_for_background() {
  local process name
  for process in "${!background_names[@]}"; do
    name="${background_names[process]}"
    wait "$process"
    count_step "$name" $?
    heading "$name"
    cat "$output/$name"
  done
  background_names=()
}

# check_tests PART
check_tests() {
  local name="tests of '$1'" log="$output/tests"
  heading "$name"
  timed "$name" build/test.sh --part "$1" --no-build 2>&1 | tee "$log"
  if [[ ! "$(tail -n 1 "$log")" =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed(,\ ([0-9]+)\ skipped)?$ ]]; then
    count_step "$name" 1
    return
  fi
  passed=$((passed + BASH_REMATCH[1]))
  failed=$((failed + BASH_REMATCH[2]))
  skipped=$((skipped + ${BASH_REMATCH[4]:-0}))
  # The end of the output must be enough to find a failed test.
  [ "${BASH_REMATCH[2]}" -eq 0 ] ||
    problems+=("$(awk '/^(failed |Failed: )| was stopped\. / { lines = 4 } lines-- > 0' "$log" | cut -c 1-300 | tail -n 30)")
}

# Prints the durations and the result, and ends the script.
finish() {
  heading "durations"
  echo "The parts of a step are indented, and stand above it. These processor times are without the compiler's server."
  echo "elapsed  processor"
  awk '{ used = $2 + $3; printf "%4d:%02d %7d:%02d  ", $1 / 60, $1 % 60, used / 60, used % 60
         sub(/^[0-9]+ [0-9]+ [0-9]+ /, ""); print }' "$DURATIONS"

  heading "result"
  [ "${#problems[@]}" -eq 0 ] || printf '%s\n' "${problems[@]}"
  print_counts "$passed" "$failed" "$skipped"
  exit $((failed > 0))
}
