# Assigns each test to the gate or to a part of the full run (docs/internals/testing.md). Scripts read this file with
# "source". build/check-parts.sh checks that no test is left out.

drills=Orleans.Replication.Nemesis

# projects_of PART: prints the projects in tests/ that the part runs. Backwards in the alphabet, the longest come first.
projects_of() {
  local folder
  for folder in $(LC_ALL=C ls -rd tests/*.Tests) "tests/$drills"; do
    case "$1 ${folder#tests/}" in
      "drills "*.Tests | "long $drills") ;;
      quick*.Containers.Tests | medium*.Containers.Tests | "quick $drills" | "medium $drills") ;;
      *) echo "${folder#tests/}" ;;
    esac
  done
}

# select_tests PART PROJECT: sets the array "filter". The option --filter-not-trait replaces that of build/testconfig.json.
select_tests() {
  case "$1 $2" in
    "gate $drills") filter=(--filter-trait Takes=medium --filter-not-trait 'Takes=long*') ;;
    "quick "*) filter=(--filter-not-trait Takes=medium 'Takes=long*') ;;
    "medium "* | "gate "*) filter=(--filter-not-trait 'Takes=long*') ;;
    "long "*) filter=(--filter-trait Takes=long --filter-not-trait Takes=longest) ;;
    "drills "*) filter=(--filter-not-trait Takes=medium Takes=longest) ;;
    "longest "*) filter=(--filter-trait Takes=longest --filter-not-trait Takes=nothing) ;;
    "everything "*) filter=(--filter-not-trait Takes=nothing) ;;
  esac
}
