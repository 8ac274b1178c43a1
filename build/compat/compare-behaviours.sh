#!/usr/bin/env bash
# Compares two outputs of tests/Releases/Orleans.Replication.Behaviours. build/compat.sh calls it.
#   build/compat/compare-behaviours.sh OLD NEW ACCEPTED VERSION [CHANGELOG]
# OLD is the output of the release VERSION. ACCEPTED need not exist. An entry in it quotes the changelog, above that
# version's heading, and has the lines that only OLD (-) or only NEW (+) prints. An empty line ends it:
#   changelog: A full queue now refuses at once.
#   - Events.FullQueue: an event: throws TimeoutException
#   + Events.FullQueue: an event: throws CollectionFullException
set -euo pipefail
export LC_ALL=C
[[ $# -eq 4 || $# -eq 5 ]] || { sed -n '3s/^# */usage: /p' "$0" >&2; exit 2; }
accepted="$3"
[ -e "$accepted" ] || accepted=/dev/null

awk -v list="$3" -v version="$4" '
  function squeeze(text) { gsub(/[ \t]+/, " ", text); sub(/^ /, "", text); sub(/ $/, "", text); return text }
  function report(title, line) { if (!(title in found)) titles[++count] = title; found[title] = found[title] line "\n" }
  function endEntry() { if (quote != "" && !lines) report("These quotes in " list " have no difference:", quote); quote = "" }

  part == "changelog" { if ($1 == "##" && $2 == version) released = 1; if (!released) changelog = changelog " " squeeze($0); next }
  part == "old" { old[$0]++; oldLines[++olds] = $0; next }
  part == "new" {
    new[$0]++; newLines[++news] = $0
    # No entry accepts this. Otherwise, a behaviour that fails on both sides would count as the same.
    if (/^[^ ]*: FAILED: /) report("These behaviours did not reach their end:", $0)
    next
  }
  /^#/ { next }
  /^ *$/ { endEntry(); next }
  /^changelog: *[^ ]/ {
    endEntry(); quote = squeeze(substr($0, 11)); lines = 0; summary = summary "        " quote "\n"
    if (!index(changelog, quote)) report("The changelog lacks these quotes above " version ":", quote)
    next
  }
  /^[-+] / && quote != "" {
    lines++; listed[$0] = 1; summary = summary "          " $0 "\n"; line = substr($0, 3)
    if (/^-/ ? !(line in old) || (line in new) : !(line in new) || (line in old))
      report("These lines of " list " are no longer needed:", $0)
    next
  }
  { report("These lines of " list " do not follow a quote of the changelog:", $0) }

  END {
    endEntry()
    if (!olds || !news) report("A side has printed nothing:", olds ? "the newer one" : "the older one")
    sorter = "sort -s -k 2,2"
    for (i = 1; i <= olds; i++) if (!(oldLines[i] in new) && !(("- " oldLines[i]) in listed)) unlisted = unlisted "- " oldLines[i] "\n"
    for (i = 1; i <= news; i++) if (!(newLines[i] in old) && !(("+ " newLines[i]) in listed)) unlisted = unlisted "+ " newLines[i] "\n"
    for (i = 1; i <= count; i++) printf "%s\n%s", titles[i], found[titles[i]]
    if (unlisted != "") {
      print list == "" ? "These lines differ:" : "These differences are not accepted. Correct the product, or list them in " list ":"
      fflush(); printf "%s", unlisted | sorter; close(sorter)
    }
    if (count || unlisted != "") exit 1
    printf "        %d facts\n%s", news, summary
  }' part=changelog "${5:-$(dirname "$0")/../../CHANGELOG.md}" part=old "$1" part=new "$2" part=accepted "$accepted"
