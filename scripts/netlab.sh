#!/usr/bin/env bash
exec "$(dirname "$0")/labs/netlab.sh" "$@"
