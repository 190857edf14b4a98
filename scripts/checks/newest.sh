#!/usr/bin/env bash
# scripts/checks/newest.sh pypi:PACKAGE | conda:PACKAGE
# Prints PACKAGE==VERSION, with the version that the checks take as the newest.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

case ${1:-} in
  pypi:?*) newest "${1#*:}" ;;
  conda:?*) newest_of_conda "${1#*:}" ;;
  --help|-h) usage ;;
  *) usage >&2; exit 2 ;;
esac
