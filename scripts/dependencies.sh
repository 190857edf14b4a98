# Takes from conda-forge what a machine lacks to build the library: sourced, never run. The oldest versions are those of
# cmake/dependencies.cmake.
# shellcheck shell=bash
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/environments.sh"

# compiles HEADER CONDITION: the compiler finds the header, and the condition then holds.
compiles() {
  printf '#include <%s>\n#if !(%s)\n#error\n#endif\n' "$1" "$2" | "${CXX:-c++}" -std=c++20 -E -x c++ - >/dev/null 2>&1
}

has_package() { pkg-config --atleast-version "$2" "$1" 2>/dev/null; }

has_cmake() { printf '3.25\n%s\n' "$(cmake --version 2>/dev/null | sed -n '1s/.* //p')" | sort -CV; }

# fetch FOLDER PACKAGE…: a folder that has these packages already stays as it is.
fetch() {
  [ "$(cat "$1/packages" 2>/dev/null)" != "${*:2}" ] || return 0
  conda_tool >/dev/null || { echo "This machine lacks: ${*:2}" >&2; exit 1; }
  echo "Taking from conda-forge, into $1: ${*:2}"
  local action=create
  [ ! -d "$1/conda-meta" ] || action=install  # An earlier installation needs what is there.
  quietly "install-${1##*/}.log" "Installing" \
    "$(conda_tool)" $action --yes --prefix "$1" --override-channels --channel conda-forge "${@:2}"
  echo "${*:2}" >"$1/packages"
}

# provide_tools FOLDER: afterwards CMake, Ninja, pkg-config and a compiler are at hand.
provide_tools() {
  local processor missing=() folder
  processor=$(uname -m)
  has_cmake || missing+=(cmake)
  command -v ninja >/dev/null || missing+=(ninja)
  command -v pkg-config >/dev/null || missing+=(pkg-config)
  compiles span '__GNUC__ >= 11 || __clang_major__ >= 16' || missing+=("gxx_linux-${processor/x86_64/64}=14")
  [ ${#missing[@]} -gt 0 ] || return 0
  fetch "$1" "${missing[@]}"
  PATH=$1/bin:$PATH
  if [ -e "$1/bin/pkg-config" ]; then
    for folder in lib64 "lib/$processor-linux-gnu" lib share; do PKG_CONFIG_PATH+=:/usr/$folder/pkgconfig; done
  fi
  [ -e "$1/bin/$processor-conda-linux-gnu-g++" ] || return 0
  export CC=$1/bin/$processor-conda-linux-gnu-gcc CXX=$1/bin/$processor-conda-linux-gnu-g++
  # The programs that load the library may have an older libstdc++.
  export LDFLAGS="${LDFLAGS:-} -static-libstdc++ -Wl,--allow-shlib-undefined"
  [ -e /usr/include/stdio.h ] || return 0
  # The machine's MPI and libraries need the machine's glibc.
  folder="--sysroot=/ -idirafter /usr/include/$processor-linux-gnu -B/usr/lib/$processor-linux-gnu"
  printf '#!/bin/sh\nexec %q %s "$@"\n' "$CC" "$folder" >"$1/bin/system-gcc"
  printf '#!/bin/sh\nexec %q %s "$@"\n' "$CXX" "$folder" >"$1/bin/system-g++"
  CC=$1/bin/system-gcc CXX=$1/bin/system-g++
  chmod +x "$CC" "$CXX"
}

# provide_dependencies LIBRARIES TOOLS: the folder LIBRARIES gets what Gossamer needs to run, and the folder TOOLS what
# only the build needs. Adds CMake's options for them to `options`.
provide_dependencies() {
  local libraries=() headers=() name
  export PKG_CONFIG_PATH=${PKG_CONFIG_PATH:-}
  provide_tools "$2/programs"
  if name=$(command -v ucx_info); then PKG_CONFIG_PATH+=:${name%/*}/../lib/pkgconfig; fi

  has_package hwloc 2.1 || libraries+=(libhwloc libxml2-devel)  # pkg-config wants libxml2 for hwloc.
  has_package libhwy 1.0.3 || libraries+=(libhwy)
  has_package pugixml 1.11 || libraries+=(pugixml)
  has_package libzip 1.5 || libraries+=(libzip)
  if [ ${#libraries[@]} -gt 0 ]; then
    fetch "$1" "${libraries[@]}"
    PKG_CONFIG_PATH=$1/lib/pkgconfig:$PKG_CONFIG_PATH
    options+=("-DCMAKE_INSTALL_RPATH=\$ORIGIN/../${1##*/}/lib")
  fi

  compiles boost/version.hpp 'BOOST_VERSION >= 107400' || headers+=(libboost-headers)
  has_package eigen3 3.3 || headers+=(eigen=3.4)
  compiles CLI/Version.hpp 'CLI11_VERSION_MAJOR * 100 + CLI11_VERSION_MINOR >= 201' || headers+=(cli11)
  has_package nlohmann_json 3.10 || headers+=(nlohmann_json)
  has_package libssl 1.1.1 || headers+=(openssl)
  # Of UCX only the headers are used. The library opens the UCX that it finds when it runs, from this version on.
  has_package ucx 1.13 || ! conda_tool >/dev/null 2>&1 || headers+=(ucx=1.13)
  [ ${#headers[@]} -gt 0 ] || return 0
  fetch "$2/headers" "${headers[@]}"
  options+=("-DCMAKE_PREFIX_PATH=$2/headers")
  [ ! -e "$2/headers/include/boost" ] || options+=(-DBoost_NO_BOOST_CMAKE=ON "-DBoost_INCLUDE_DIR=$2/headers/include")
}
