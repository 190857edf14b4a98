#!/usr/bin/env bash
exec "$(dirname "$0")/figures/surrogate_gossip.sh" "$@"
