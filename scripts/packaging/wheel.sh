#!/usr/bin/env bash
# scripts/packaging/wheel.sh [--for x86_64|aarch64] [FOLDER]
# Builds the source package and, from that, the Python wheel into FOLDER (default: build/wheels), and tries the wheel.
# The wheel has the library, the gossamer command, and the files for C and Fortran programs. It needs only glibc 2.28,
# and uses the system's UCX if there is one. --for names the processor; the default is this machine's.
# The script runs on Debian 12, and takes the compiler from conda-forge. Without micromamba, mamba or conda in PATH it
# takes Debian's compiler, and the wheel then needs a newer glibc: the wheel's name says which.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

processor=$(uname -m)
if [ "${1:-}" = --for ]; then processor=${2:-} && shift 2; fi
case ${1:-} in --help|-h) usage; exit ;; -*) usage >&2; exit 2 ;; esac
case $processor in x86_64) platform=64 ;; aarch64) platform=aarch64 ;; *) usage >&2; exit 2 ;; esac
folder=$(realpath -m "${1:-$root/build/wheels}")
raw=$root/build/raw-wheel-$processor

"$root/scripts/install_deps.sh" --library gfortran libpmix-dev make python3-venv
[ "$processor" = "$(uname -m)" ] || "$root/scripts/install_deps.sh" --library qemu-user
use_ccache
toolchain='' compiler=''
if conda_tool >/dev/null 2>&1 || [ "$processor" != "$(uname -m)" ]; then
  toolchain=$(with_conda "gxx_linux-$platform=14.3" "sysroot_linux-$platform=2.28")
  compiler=$toolchain/bin/$processor-conda-linux-gnu-
else
  echo "Neither micromamba, mamba nor conda is in PATH. So this wheel will not run on RHEL 8 or 9."
fi
export CC=${compiler}gcc CXX=${compiler}g++ AR=${compiler}ar RANLIB=${compiler}ranlib

# build_dependencies FOLDER NAME SOURCES COMPILER: static libraries, and the headers of Debian's packages without
# Debian's glibc.
build_dependencies() (
  mkdir -p "$1"/{include,lib/pkgconfig,share/cmake,objects} && cd "$1/objects" || exit
  export CFLAGS='-O2 -fPIC' CXXFLAGS='-O2 -fPIC'
  cp -a "$3/hwloc" . && cd hwloc && ./configure --host "$processor-linux-gnu" --prefix "$1" --enable-static \
    --disable-{shared,io,libxml2,cairo,libudev} && make -j "$(nproc)" -C hwloc install && make -C include install &&
    cp hwloc.pc "$1/lib/pkgconfig" && cd .. || exit
  cp -a "$3/zlib" . && cd zlib && ./configure --static --prefix "$1" && make install && cd .. || exit
  for name in highway pugixml libzip; do
    cmake -S "$3/$name" -B $name -G Ninja --install-prefix "$1" -DCMAKE_INSTALL_LIBDIR=lib -DCMAKE_BUILD_TYPE=Release \
      -DCMAKE_SYSTEM_NAME=Linux -DBUILD_TESTING=OFF -DHWY_ENABLE_{CONTRIB,EXAMPLES,TESTS}=OFF \
      -DBUILD_{SHARED_LIBS,TOOLS,REGRESS,EXAMPLES,DOC}=OFF -DENABLE_{BZIP2,LZMA,GNUTLS,MBEDTLS,OPENSSL}=OFF \
      -DZLIB_ROOT="$1" && cmake --build $name --target install || exit
  done
  sed -i '/^Libs:/s/$/ -lz/' "$1/lib/pkgconfig/libzip.pc" || exit
  cp -a /usr/include/{boost,eigen3,CLI,nlohmann,openssl,ucm,ucp,ucs,uct} "$1/include" &&
    cp -a "$(pkg-config --variable includedir pmix)"/pmix* "$1/include" && cp -a /usr/share/eigen3 "$1/share" &&
    cp -a /usr/share/cmake/{CLI11,nlohmann_json} "$1/share/cmake" || exit
  cp -a /usr/include/*-linux-gnu/openssl "$1/include" || exit  # These two headers fit both processors.
  for name in ucx pmix libssl; do
    printf 'Name: %s\nDescription: headers\nVersion: %s\nCflags: -I%s\n' $name "$(pkg-config --modversion $name)" \
      "$1/include" >"$1/lib/pkgconfig/$name.pc"
  done
  rm -rf "$1/objects"
)

# install_tools FOLDER REQUIREMENT…: of the last package only XLA's headers are needed.
install_tools() { install_packages "${@:1:$#-1}" && "$1/bin/pip" install --no-deps --no-compile "${*: -1}"; }

[ ! -t 1 ] || echo "Building for $processor, which takes some minutes …"
sources=$(with_sources hwloc highway pugixml libzip zlib)
dependencies=$(cached build_dependencies "wheel-$processor" "$sources" "$CXX")
tools=$(cached install_tools auditwheel build patchelf wheel jaxlib==0.10.2)
rm -rf "$raw"
mkdir -p "$raw/source" "$folder"
quietly wheel-source.log "Packing the sources" "$tools/bin/python" -m build --sdist -o "$folder" "$root/bindings/python"
source=$(ls -t "$folder"/gossamer-*.tar.gz | head -n 1)
tar -xzf "$source" -C "$raw/source" --strip-components 1

options=(
  CMAKE_SYSTEM_NAME=Linux "CMAKE_SYSTEM_PROCESSOR=$processor" "CMAKE_PREFIX_PATH=$dependencies" Boost_NO_BOOST_CMAKE=ON
  "Boost_INCLUDE_DIR=$dependencies/include" "GOSSAMER_XLA_INCLUDE_DIR=$(packages_of "$tools")/jaxlib/include"
  GOSSAMER_XLA=ON GOSSAMER_UCX=ON
)
quietly wheel-build.log "Building" env CCACHE_BASEDIR="$raw/source" PKG_CONFIG_LIBDIR="$dependencies/lib/pkgconfig" \
  LDFLAGS=-static-libstdc++ _PYTHON_HOST_PLATFORM="linux-$processor" CMAKE_BUILD_PARALLEL_LEVEL="$(nproc)" \
  "$tools/bin/pip" wheel --no-deps -w "$raw" "${options[@]/#/--config-settings=cmake.define.}" "$raw/source"

# auditwheel finds the oldest glibc that the wheel needs, and writes it into the wheel's name.
quietly wheel-repair.log "auditwheel" env PATH="$tools/bin:$PATH" "$tools/bin/auditwheel" repair --plat auto \
  -w "$raw/repaired" "$raw"/gossamer-*.whl
if [ -n "$toolchain" ]; then
  if ! [[ $(ls "$raw/repaired") =~ manylinux_2_([0-9]+)_ && ${BASH_REMATCH[1]} -le 28 ]]; then
    echo "auditwheel finds that the wheel needs more than glibc 2.28: $(ls "$raw/repaired")" >&2
    exit 1
  fi
  # No older glibc is tried.
  quietly wheel-repair.log "Tagging" "$tools/bin/python" -m wheel tags --remove \
    --platform-tag "manylinux_2_28_$processor" "$raw"/repaired/*.whl
fi
cp "$raw"/repaired/*.whl "$folder"
wheel=$folder/$(basename "$raw"/repaired/*.whl)

quietly wheel-check.log "Trying the wheel" "$root/tests/install/wheel_check.sh" "$wheel" "$processor" "$toolchain"
echo "$wheel: $(du -h "$wheel" | cut -f 1), tried"
grep '^From pip' "$logs/wheel-check.log" || true
