#!/usr/bin/env bash
exec "$(dirname "$0")/packaging/package.sh" "$@"
