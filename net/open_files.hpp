#pragma once

#include <cstddef>
#include <string_view>

namespace gossamer {

/// Lets this process open at least `more` files and sockets: raises the soft limit (`ulimit -n`) if that is too low.
/// Throws `system`, with the number that is needed, if the hard limit is. `who`: what needs them, for the sentence.
/// `welcome`: further files, as far as the hard limit allows.
void make_room_for_files(std::size_t more, std::string_view who, std::size_t welcome = 0);

}  // namespace gossamer
