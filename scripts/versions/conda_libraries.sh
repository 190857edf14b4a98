#!/usr/bin/env bash
# scripts/versions/conda_libraries.sh [quick]
# Checks that CMake finds the libraries that scripts/install.sh takes from conda-forge, on a machine that has none of
# its own. Prints a row of a Markdown table.
# shellcheck source=scripts/dependencies.sh
source "$(dirname "${BASH_SOURCE[0]}")/../dependencies.sh"
case ${1:-} in ''|quick) ;; *) usage; exit 2 ;; esac

"$root/scripts/install_deps.sh" --library
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export PKG_CONFIG_LIBDIR=$work PKG_CONFIG_PATH=  # These variables hide the machine's libraries.
options=()
provide_dependencies "$work/dependencies" "$work/tools" >&2
quietly configure-conda-libraries.log "Configuring" cmake -S "$root" -B "$work/build" -G Ninja -DBUILD_TESTING=OFF \
  -DGOSSAMER_BUILD_EXAMPLES=OFF "${options[@]}"
echo "| libraries of conda-forge | passed |"
