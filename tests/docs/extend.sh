#!/usr/bin/env bash
# extend.sh FILE: adds the codec, gossip method or transport that the C++ file defines to the library and to
# its registry, and checks what the gossamer command then averages by it. GOSSAMER_BUILD names the build of the library.
set -euo pipefail
sources=$(dirname "$(readlink -f "$0")")/../..
entry='^(CodecEntry|GossipMethod|TransportEntry) (\w+)_(entry|method)\(\) noexcept.*'
read -r kind name < <(sed -nE "s/$entry/\1 \2/p" "$1")
case $kind in
  CodecEntry) registry=compress options=(--codec "$name") ;;
  GossipMethod) registry=lib/gossip options=(--op mix --codec int8 --config "mixing=$name") ;;
  TransportEntry) registry=transport options=(--transport "$name") ;;
esac
mkdir -p "extended.d/$registry"
# A line X(<name>), or that of a transport with its declaration.
sed -E "0,/^  X\(/s/^  X\(\w+\)/& X($name)/
  s/^TransportEntry ucx_entry.*/&\nTransportEntry ${name}_entry() noexcept;/; s/ ucx_entry\(\),/& ${name}_entry(),/" \
  "$sources/$registry/registry.cpp" >"extended.d/$registry/registry.cpp"

# The registry's unit finds the changed registry first. The unit comes before the archive, whose own unit is left out.
unit=$(grep -rlxF "#include \"$registry/registry.cpp\"" "$GOSSAMER_BUILD/units")
mapfile -t command < <(find "$GOSSAMER_BUILD/tools/CMakeFiles/"{gossamer_tool,gossamer_command}.dir -name '*.o')
# shellcheck disable=SC2046  # several options
g++ -std=c++20 -Wall -Wextra -Werror -Wno-mismatched-new-delete -Wno-subobject-linkage -Iextended.d -I"$sources" \
  -I"$sources/include" "$1" "$unit" "${command[@]}" \
  "$GOSSAMER_BUILD/"{tools/{simulate/libgossamer_simulation,gradient_files/libgossamer_gradient_files}.a,libgossamer_core.a} \
  $(pkg-config --libs hwloc libhwy pugixml libzip) -pthread -ldl -o extended
./extended perf --inproc 5 "${options[@]}" --check --begin 64K --end 64K --iterations 2
