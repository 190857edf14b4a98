#!/usr/bin/env bash
# netlab_failure.sh PROGRAM: runs the tests of failures between hosts, on four hosts of scripts/labs/netlab.sh. Exit
# code 77 if there are no network namespaces; ctest then counts them as skipped.
set -euo pipefail
lab=fail$$
netlab() { "$(dirname "$0")/../../scripts/labs/netlab.sh" -l "$lab" -s 10.79.0 "$@"; }

netlab up 4 1gbit || { code=$?; echo "SKIPPED: nothing between hosts was tested"; exit $code; }
trap 'netlab down' EXIT
# These tests mostly wait, beside tests that compute, and measure how soon ranks learn of a death.
GOSSAMER_LAB=$lab nice -n -15 "$@"
