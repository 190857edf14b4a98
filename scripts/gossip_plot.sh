#!/usr/bin/env bash
exec "$(dirname "$0")/figures/gossip_plot.sh" "$@"
