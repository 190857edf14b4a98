#!/usr/bin/env bash
exec "$(dirname "$0")/figures/picture_links.sh" "$@"
