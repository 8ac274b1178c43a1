#!/usr/bin/env bash
# Runs the consensus sample over Nethermind.Libp2p: once with three such peers, and once with a peer of Orleans.Replication.Libp2p among them.
#   samples/Nethermind/run.sh
# The package comes from the package sources of your NuGet configuration. The variable RestoreAdditionalProjectSources adds one for this run.
# The exit code is 0 when the peers agreed in both runs, 77 when no package source has the package, and 1 otherwise.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
export DOTNET_CLI_UI_LANGUAGE=en DOTNET_NOLOGO=1 DOTNET_CLI_TELEMETRY_OPTOUT=1

../../build/nethermind.sh probe
dotnet build --configuration Release --verbosity quiet >&2
echo "== Three peers over Nethermind.Libp2p"
dotnet run --configuration Release --no-build
echo
echo "== A mixed group"
dotnet run --configuration Release --no-build -- mixed
