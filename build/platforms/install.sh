# The tools of build/platforms.sh, which reads this file with "source". Each function does nothing the second time.

export PLATFORMS=${PLATFORMS:-${XDG_CACHE_HOME:-$HOME/.cache}/orleans-replication/platforms}
export LC_ALL=C.UTF-8 TESTINGPLATFORM_TELEMETRY_OPTOUT=1 AWS_EC2_METADATA_DISABLED=true DOTNET_EnableDiagnostics=0
export WINEPREFIX=$PLATFORMS/wine WINEDEBUG=-all WINEPATH="Z:${PLATFORMS//\//\\}\\win-x64"
export PATH=$PATH:/usr/sbin:$PLATFORMS/kubernetes/bin

apt_install() {
  dpkg --status "$@" &> /dev/null ||
    { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"; }
}

# install_dotnet RID: lays out .NET for another system, from the runtime packs of the version that this machine has.
install_dotnet() {
  local root=$PLATFORMS/$1 version name
  [ ! -d "$root/host" ] || return 0
  version=$(dotnet --list-runtimes | awk '/^Microsoft.NETCore.App 11\./ { found = $2 } END { print found }')
  mkdir -p "$root/packs"
  cat > "$root/packs/packs.csproj" << END
<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup><TargetFramework>net11.0</TargetFramework><NuGetAudit>false</NuGetAudit></PropertyGroup>
  <ItemGroup>
    <PackageDownload Include="Microsoft.NETCore.App.Runtime.$1;Microsoft.AspNetCore.App.Runtime.$1;Microsoft.NETCore.App.Host.$1" Version="[$version]" />
  </ItemGroup>
</Project>
END
  dotnet restore "$root/packs" --packages "$root/packs/all" --disable-build-servers --verbosity quiet
  for name in Microsoft.NETCore.App Microsoft.AspNetCore.App; do
    mkdir -p "$root/shared/$name/$version"
    find "$root/packs/all/${name,,}.runtime.$1/$version/runtimes" -type f -exec mv -t "$root/shared/$name/$version" {} +
  done
  cp "$root/packs/all/microsoft.netcore.app.host.$1/$version/runtimes/$1/native"/apphost* "$root"
  rm -r "$root/packs"
  mkdir -p "$root/host/fxr/$version"
  cp "$root/shared/Microsoft.NETCore.App/$version"/*hostfxr.* "$root/host/fxr/$version"
}

install_windows() {
  local root=$PLATFORMS/win-x64
  apt_install wine wine64 gcc-mingw-w64-x86-64-win32 iproute2 curl
  install_dotnet win-x64
  [ ! -e "$root/dotnet.exe" ] || return 0
  mkdir -p "$WINEPREFIX"
  WINEDLLOVERRIDES='mscoree,mshtml=' unshare --net sh -c 'ip link set lo up && wine winecfg -v win10 && wineserver --wait'

  # The packs have no dotnet.exe. All that it must do is to call hostfxr.
  cp "$root"/host/fxr/*/hostfxr.dll "$root"
  echo 'int hostfxr_main(int, void *); int wmain(int count, void *words) { return hostfxr_main(count, words); }' |
    x86_64-w64-mingw32-gcc -municode -o "$root/dotnet.exe" -x c - -x none "$root/hostfxr.dll"
}

install_arm64() {
  local root=$PLATFORMS/linux-arm64
  apt_install qemu-user libstdc++6-arm64-cross iproute2 curl perl
  install_dotnet linux-arm64

  # .NET needs OpenSSL.
  [ -d "$root/libraries/lib" ] ||
    CONDA_SUBDIR=linux-aarch64 micromamba create --quiet --yes --prefix "$root/libraries" --channel conda-forge --no-deps 'openssl=3'
}

install_kubernetes() {
  apt_install iproute2 openssl
  [ -x "$PLATFORMS/kubernetes/bin/kube-apiserver" ] ||
    micromamba create --quiet --yes --prefix "$PLATFORMS/kubernetes" --channel conda-forge kubernetes-server kubernetes-client etcd
}

install_backups() {
  apt_install iproute2
  build/support/install-tools.sh
}
