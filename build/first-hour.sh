#!/usr/bin/env bash
# Uses the template as a new user does: from a clone of the last commit, outside the checkout, with the commands that it prints.
#   build/first-hour.sh [PACKAGES]      with a folder of packages, it neither clones nor packs
# It needs curl and chromium, and the ports of the template: 4001 to 4003, 5080 to 5083, 11111 to 11113, 30000 to 30003.
set -euo pipefail
root="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)"
source "$root/build/support/environment.sh"
command -v chromium > /dev/null || { echo "Chromium is not installed."; exit 77; }

work="$(mktemp -d)"
cache="${NUGET_PACKAGES:-$HOME/.nuget/packages}"
running=()
trap 'kill_silos; rm -rf "$work"' EXIT

step() { printf -- '-- %s\n' "$1"; }

fail() {
  tail -n 30 "$work"/*.log >&2 || true
  echo "Failed: $1" >&2
  exit 1
}

# expect TEXT COMMAND...: the command must succeed, and print the text.
expect() {
  local output
  output="$("${@:2}" 2>&1)" || fail "'${*:2}' has failed: $output"
  [[ "$output" == *"$1"* ]] || fail "'${*:2}' did not print '$1': $output"
}

# refuse TEXT COMMAND...: the command must fail, and print the text.
refuse() {
  local output
  ! output="$("${@:2}" 2>&1)" || fail "'${*:2}' has succeeded: $output"
  [[ "$output" == *"$1"* ]] || fail "'${*:2}' did not print '$1': $output"
}

# printed START: runs the next step of the template that starts with this text.
printed() {
  local line
  line="$(grep --max-count 1 --fixed-strings "  $1" "$work/next-steps")" || fail "the template does not print '$1'"
  $line
}

# start NAME COMMAND...: runs a silo in a process group of its own, so that a kill also ends the child of 'dotnet run'.
start() {
  set -m
  "${@:2}" > "$work/$1.log" 2>&1 < /dev/null &
  set +m
  running+=($!)
  disown
}

await_start() {
  local deadline=$((SECONDS + 300))
  until grep --quiet "Application started" "$work/$1.log"; do
    [ "$SECONDS" -lt "$deadline" ] && kill -0 "${running[-1]}" 2> /dev/null || fail "$1 has not started"
    sleep 0.2
  done
}

# kill_silos [KEPT]: kills all silos except the first KEPT ones.
kill_silos() {
  local group
  for group in "${running[@]:${1:-0}}"; do
    kill -KILL -- "-$group" 2> /dev/null || continue
    while ps -o stat= -g "$group" | grep --quiet '^[^Z]'; do sleep 0.1; done
  done
  running=("${running[@]:0:${1:-0}}")
}

call() { curl --silent --show-error --fail-with-body --max-time 120 -X "$1" "http://localhost:$2"; }

# answer METHOD PORT/PATH: prints the body, and then the status.
answer() { curl --silent --max-time 120 --write-out ' status %{http_code}\n' -X "$1" "http://localhost:$2"; }

install_packages() {
  local feed="${1:-$work/clone/artifacts/packages}"
  if [ $# -eq 0 ]; then
    step "clone and pack"
    git clone --quiet "file://$root" "$work/clone"
    "$work/clone/build/pack.sh" > "$work/pack.log" 2>&1 || fail "build/pack.sh"
    rm "$work/pack.log"
  fi

  # The template, the tool and the new packages go into folders of this run. The package sources stay those of the user.
  mkdir -p "$work/home/.nuget/NuGet"
  cp "$HOME"/.nuget/NuGet/NuGet.[Cc]onfig "$work/home/.nuget/NuGet" 2> /dev/null || true
  export DOTNET_CLI_HOME="$work/home" NUGET_PACKAGES="$work/packages" PATH="$work/home/.dotnet/tools:$PATH"
  export MSBUILDDISABLENODEREUSE=1 no_proxy=localhost,127.0.0.1
  mkdir "$NUGET_PACKAGES"
  find "$cache" -mindepth 1 -maxdepth 1 ! -name 'orleans.replication*' -exec ln -s {} "$NUGET_PACKAGES" \;
  cd "$work"
  expect "added successfully" dotnet nuget add source "$feed" --name first-hour
  expect replicated-silo dotnet new install "$feed"/Orleans.Replication.Templates.*.nupkg
}

create_and_test() {
  step "dotnet new, and dotnet test"
  dotnet new replicated-silo -o Shop --no-update-check > "$work/next-steps"
  dotnet new replicated-silo -o Other --no-update-check > /dev/null
  ! cmp --quiet Shop/development.token Other/development.token || fail "two projects have the same token"
  cd Shop

  # With this variable, an outdated file of state contracts fails its test.
  CI=true expect "succeeded: 4" printed "dotnet test"
}

use_one_silo() {
  step "dotnet run; both grains, the dashboard and the tool"
  export Orleans__Replication__ActivationLease=00:05:00
  start single printed "dotnet run"
  await_start single
  expect 1 printed "curl -X POST http://localhost:5080/cart"
  expect 10 printed "curl -X POST http://localhost:5080/stock"
  expect true call POST 5080/stock/apples/reserve/3
  expect "status 400" answer POST 5080/stock/apples/reserve/-1
  expect ">running<" chromium --headless --no-sandbox --disable-gpu --disable-background-networking --disable-component-update \
    --user-data-dir="$work/chromium" --virtual-time-budget=8000 --dump-dom http://localhost:5080/replication
  expect orleans-replication printed "dotnet tool install"
  expect apples printed "orleans-replication state get"
  ! grep -E "^(warn: Orleans.Replication|fail:|crit:)" "$work/single.log" || fail "the silo has logged a problem"

  step "a kill with a lease of five minutes"
  kill_silos
  start single printed "dotnet run"
  await_start single
  expect 2 call POST 5080/cart/ann/add/pears
  expect 7 call GET 5080/stock/apples
  kill_silos
  unset Orleans__Replication__ActivationLease
}

# refuse_tool NAME: a silo without a token closes the connection of the tool.
refuse_tool() {
  refuse "cannot be reached" printed "orleans-replication state get"
  expect "Refused (GatedPeer)" cat "$work/$1.log"
}

keep_the_token_local() {
  step "the token is not valid on other interfaces, or outside Development"
  start open dotnet run --no-build -- --Orleans:Replication:ListenAddresses:0=/ip4/0.0.0.0/tcp/4001
  await_start open
  refuse_tool open
  kill_silos
  start production "${production[@]}" --Orleans:Replication:ListenAddresses:0=/ip4/127.0.0.1/tcp/4001
  await_start production
  expect '["apples","pears"]' call GET 5080/cart/ann
  refuse_tool production
  expect "status 403" answer GET 5080/replication
  kill_silos
}

lose_the_majority() {
  local n user
  step "three silos; saves without a majority"

  # With this lease, the grains of the last silo still run, so that their saves fail.
  for n in 1 2 3; do
    Orleans__Replication__ActivationLease=00:05:00 start "silo$n" dotnet run --no-build --launch-profile "silo$n"
  done
  for n in 1 2 3; do await_start "silo$n"; done
  for user in {1..30}; do expect 1 call POST "5081/cart/$user/add/apples"; done
  expect '["apples"]' call GET 5083/cart/1
  kill_silos 1

  # The last ten carts are new.
  (for user in {1..40}; do answer POST "5081/cart/$user/add/pears" > "$work/answer.$user" & done; wait)
  ! grep -v -E "status 50[34]$" "$work"/answer.* || fail "a call without a majority has another status than 503 or 504"
  grep --quiet "Failed to write state" "$work"/answer.* || fail "no call has reached its save"
  kill_silos
}

refuse_a_breaking_build() {
  step "a breaking edit fails the test, and does not start outside Development"
  cp CartGrain.cs "$work"
  sed -i 's/List<string> Items/List<Guid> Items/; s/Items.Add(item)/Items.Add(Guid.NewGuid())/; s/Items.ToArray()/Items.Select(id => $"{id}").ToArray()/' CartGrain.cs
  refuse "contract/" dotnet test --project Tests --filter-class StateContractTests
  # A Debug build counts as development, where a break only warns.
  expect "" dotnet build Shop.csproj --configuration Release
  refuse "This silo does not start" timeout 120 "${production[@]/Debug/Release}"
  cp "$work/CartGrain.cs" .
}

generate_openapi() {
  step "a build that generates an OpenAPI document, with the settings of three silos"
  cd "$work/Other"
  expect "" dotnet add package Microsoft.AspNetCore.OpenApi --version 11.0.0
  expect "" dotnet add package Microsoft.Extensions.ApiDescription.Server --version 11.0.0
  sed -i 's/^var app = /builder.Services.AddOpenApi();\n&/' Program.cs
  sed -i 's/"Discovery": null/"Discovery": "127.0.0.1:4001,127.0.0.1:4002,127.0.0.1:4003"/' appsettings.json
  expect "" timeout 300 dotnet build Other.csproj
  expect "/cart/{user}/add/{item}" cat obj/Other.json
  [ ! -e data ] || fail "the build has created a data folder"
}

production=(dotnet bin/Debug/net11.0/Shop.dll --urls http://localhost:5080 --Orleans:Endpoints:AdvertisedIPAddress=127.0.0.1)

install_packages "$@"
create_and_test
use_one_silo
keep_the_token_local
lose_the_majority
refuse_a_breaking_build
generate_openapi
echo "The template works as it says."
