#!/usr/bin/env bash
# scripts/release.sh [FOLDER]
# Builds all packages of the last commit in a clean clone, tries each, and collects them in FOLDER (default:
# build/release-packages) with their checksums: the source package, the wheels for x86-64 and aarch64, the Debian
# packages and the conda package. Publishes nothing: docs/contributing.md says how. Refuses unless every long check
# has passed on this commit. Needs Debian 12, and micromamba.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/environments.sh"

case ${1:-} in --help|-h) usage; exit ;; -*) usage >&2; exit 2 ;; esac
folder=$(realpath -m -- "${1:-$root/build/release-packages}")
conda_tool >/dev/null
[ -z "$(ls -A "$folder" 2>/dev/null)" ] || { echo "$folder is not empty: delete it, or name another folder" >&2; exit 1; }
[ -z "$(git -C "$root" status --porcelain)" ] || echo "Your uncommitted changes will not be in the packages."

clone=$root/build/release-clone
rm -rf "$clone"
git clone --quiet "$root" "$clone"
cd "$clone"
scripts/checks.py --verify
for processor in x86_64 aarch64; do scripts/packaging/wheel.sh --for $processor "$folder"; done
scripts/packaging/package.sh
scripts/packaging/conda.sh
cp build/packages/*.deb build/conda/*/gossamer-*.conda "$folder"
cd "$folder"
sha256sum -- *gossamer* >SHA256SUMS
echo "The packages of $(git -C "$clone" rev-parse --short HEAD) are in $folder:"
du -h -- *
