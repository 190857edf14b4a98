#pragma once

#include <memory>
#include <string>
#include <vector>

#include "lib/host/host_board.hpp"
#include "lib/team/team_call.hpp"

/// Memory that the ranks of a host share. The functions are collective: if one rank gets no memory, all ranks throw.
namespace gossamer {

/// Makes a board for each layout. The boards lie in one region, which stays until the last board is gone. The team must
/// have a `host`. `purpose` says in errors what the memory is for. `common` is for the layouts that take common slots.
std::vector<std::shared_ptr<HostBoard>> open_boards(TeamCall& call, const std::string& purpose,
                                                    const std::vector<HostBoard::Layout>& layouts,
                                                    const std::shared_ptr<CommonSlots>& common = {});

/// Returns the zeroed array of goss_alloc, which the ranks of a host can sum in place.
std::byte* allocate_shared(const Team& team, std::size_t bytes);
/// This call is not collective. After a failure the memory stays, since messages may still arrive there.
void free_shared(const Team& team, const std::byte* memory);

}  // namespace gossamer
