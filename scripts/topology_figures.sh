#!/usr/bin/env bash
exec "$(dirname "$0")/figures/topology_figures.sh" "$@"
