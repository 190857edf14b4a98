#!/usr/bin/env bash
# scripts/packaging/package.sh
# Builds the Debian packages of the last commit in build/packages, checks them with lintian, and runs their tests on
# what they hold, without installing it. The first time takes ten minutes, later ones are served by ccache.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in '') ;; --help|-h) usage; exit ;; *) usage >&2; exit 2 ;; esac
folder=$root/build/packages
source=$folder/gossamer
"$root/scripts/install_deps.sh" debhelper dh-python dpkg-dev help2man lintian

rm -rf "$folder"
mkdir -p "$source"
git -C "$root" archive HEAD | tar -x -C "$source"
cp -r "$source/packaging/debian" "$source/debian"
cd "$source"
[ ! -t 1 ] || echo "Building (log: build/logs/package-build.log) …"
if command -v ccache >/dev/null; then
  CCACHE_DIR=$(ccache --get-config cache_dir)  # debhelper builds with another HOME
  export CCACHE_DIR
fi
quietly package-build.log "Building" dpkg-buildpackage -us -uc -b
# Nobody has asked Debian for these packages, so that there is no bug that they could close.
quietly package-lintian.log "lintian" lintian --fail-on error,warning --allow-root \
  --suppress-tags initial-upload-closes-no-bugs ../gossamer_*.changes

installed=$folder/installed
for package in ../*.deb; do dpkg-deb -x "$package" "$installed"; done
libraries=$(dirname "$installed"/usr/lib/*/libgossamer.so)
export PATH=$installed/usr/bin:$PATH LD_LIBRARY_PATH=$libraries PKG_CONFIG_PATH=$libraries/pkgconfig
export PYTHONPATH=$installed/usr/lib/python3/dist-packages
AUTOPKGTEST_TMP=$(mktemp -d)
export AUTOPKGTEST_TMP
trap 'rm -rf "$AUTOPKGTEST_TMP"' EXIT
for test in command library python; do quietly "package-$test.log" "The test $test" "debian/tests/$test"; done
echo "Built and tested:"
printf '  %s\n' "$folder"/*.deb
