#!/usr/bin/env bash
# man.sh GOSSAMER FOLDER: writes manual pages for the command and its subcommands, gossamer-perf.1 and the like, from
# what they print with --help.
set -euo pipefail
PATH=$(dirname "$1"):$PATH
folder=$2
mkdir -p "$folder"
mapfile -t pages < <(gossamer --help | sed -n '/^Subcommands:/,$s/^  \([a-z]\+\) .*/gossamer-\1/p')
pages=(gossamer "${pages[@]}")

for page in "${pages[@]}"; do
  command=${page/-/ }
  # shellcheck disable=SC2086  # the command and its subcommand
  about=$($command --help | sed '2,$d; s/^Gossamer: //; s/[.:;] .*//; s/[.]$//')
  others=$(printf '%s\n' "${pages[@]}" | sed "/^$page\$/d; s/.*/.BR & (1),/; \$s/,\$//")
  help2man --no-info --version-string "$(gossamer --version)" --name "$about" \
    --include <(printf '[see also]\n%s\n' "$others") "$command" |
    sed -e "s/^\.TH [A-Z ]*/.TH ${page^^} /; /^\.SH NAME/,/^\.SH/s/^$command /$page /" \
      -e '/^\.SH EXAMPLES/,/^\.SH/s/^[a-z].*/&\n.br/' >"$folder/$page.1"
done
