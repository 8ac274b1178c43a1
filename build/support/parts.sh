# Assigns each test to the gate or to a part of the full run (docs/internals/testing.md). Scripts read this file with
# "source". build/support/check-parts.sh checks that no test is left out.

drills=Orleans.Replication.Nemesis

# folder_of PROJECT: prints the folder of a project in tests/.
folder_of() { echo tests/*/"$1"; }

# projects_of PART: prints the projects in tests/ that the part runs. Backwards in the alphabet, the longest come first.
projects_of() {
  local project
  for project in $(ls -d tests/{Libraries,Manual,Releases}/*.Tests | cut -d / -f 3 | LC_ALL=C sort -r) "$drills"; do
    case "$1 $project" in
      "drills "*.Tests | "long $drills") ;;
      quick*.Containers.Tests | medium*.Containers.Tests | "quick $drills" | "medium $drills") ;;
      *) echo "$project" ;;
    esac
  done
}

# select_tests PART PROJECT: sets the array "filter". The option --filter-not-trait replaces that of build/support/testconfig.json.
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
