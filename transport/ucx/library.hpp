#pragma once

#include <ucm/api/ucm.h>
#include <ucp/api/ucp.h>
#include <ucs/config/parser.h>
#include <ucs/debug/log_def.h>

/// UCX is opened at its first use, and is not linked. So one build runs on machines with and without UCX, and the
/// program's MPI has loaded its own UCX by then. See loader.hpp.
///
/// Only this header includes UCX's headers. A build without UCX has absent.cpp in place of all sources that include it.
namespace gossamer::ucx {

#define GOSSAMER_UCX_SYMBOLS(X)       \
  X(ucm_set_event_handler)            \
  X(ucm_unset_event_handler)          \
  X(ucm_vm_munmap)                    \
  X(ucp_cleanup)                      \
  X(ucp_config_modify)                \
  X(ucp_config_read)                  \
  X(ucp_config_release)               \
  X(ucp_ep_close_nbx)                 \
  X(ucp_ep_create)                    \
  X(ucp_ep_flush_nbx)                 \
  X(ucp_ep_print_info)                \
  X(ucp_get_version)                  \
  X(ucp_get_version_string)           \
  X(ucp_init_version)                 \
  X(ucp_request_cancel)               \
  X(ucp_request_check_status)         \
  X(ucp_request_free)                 \
  X(ucp_tag_msg_recv_nbx)             \
  X(ucp_tag_probe_nb)                 \
  X(ucp_tag_recv_nbx)                 \
  X(ucp_tag_send_nbx)                 \
  X(ucp_worker_arm)                   \
  X(ucp_worker_create)                \
  X(ucp_worker_destroy)               \
  X(ucp_worker_get_address)           \
  X(ucp_worker_get_efd)               \
  X(ucp_worker_progress)              \
  X(ucp_worker_release_address)       \
  X(ucs_config_global_list)           \
  X(ucs_config_parser_print_all_opts) \
  X(ucs_log_level_names)              \
  X(ucs_log_pop_handler)              \
  X(ucs_log_push_handler)             \
  X(ucs_status_string)

/// The addresses of UCX's functions and variables.
struct Api {
#define GOSSAMER_UCX_MEMBER(name) decltype(&::name) name;  // NOLINT(bugprone-macro-parentheses): declares the name
  GOSSAMER_UCX_SYMBOLS(GOSSAMER_UCX_MEMBER)
#undef GOSSAMER_UCX_MEMBER
};

/// The addresses are valid only if lack_of_ucx() is empty.
const Api& api() noexcept;

/// Whether the UCX in use is at least `major`.`minor`.
bool is_at_least(unsigned major, unsigned minor) noexcept;

}  // namespace gossamer::ucx
