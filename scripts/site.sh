#!/usr/bin/env bash
# scripts/site.sh
# Makes a web site of README.md, the pages in docs/ and the C headers: build/site/index.html. Installs missing packages.
# Exits with 1 and the place if a link leads nowhere or a page is missing in the contents. Takes half a minute.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

case ${1:-} in '') ;; --help|-h) usage; exit ;; *) usage >&2; exit 2 ;; esac
command -v sphinx-build >/dev/null || "$root/scripts/install_deps.sh" --library python3-sphinx python3-myst-parser furo
cd "$root"
site=$root/build/site
rm -rf "$site"
quietly site.log "Making the site" \
  sphinx-build -q -W --keep-going -j "$(nproc)" -c docs -d "$root/build/site-doctrees" -E . "$site"
cp "$site/README.html" "$site/index.html"
