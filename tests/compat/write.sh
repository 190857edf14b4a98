#!/bin/bash
# tests/compat/write.sh FORMAT: saves states of this version, with the results that must follow, for later versions to
# open. To be run before a release if the format of saved states has changed since the last folder here.
set -euo pipefail
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../scripts/common.sh"
build release gossamer_tests
folder=$root/tests/compat/${1:?the name of the format, such as GOSSTSR5}
GOSSAMER_WRITE_RELEASED=$folder "$root/build/release/tests/gossamer_tests" -tc="this version's states*" >"$logs/released.log"
echo "$folder"
