#!/usr/bin/env bash
exec "$(dirname "$0")/figures/text_plot.sh" "$@"
