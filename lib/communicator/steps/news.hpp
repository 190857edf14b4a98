#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lib/membership/group/local_node.hpp"

namespace gossamer {

/// Tells the user what becomes of the group, with one line for each event. See speakers_log() for the members that
/// write these lines. It remembers the members of the last view that this process has entered.
class GroupNews {
 public:
  struct Person {
    group::NodeId id;
    int rank;
    std::string host;
    group::Absence absence = group::Absence::silent;  ///< It counts only for a member that is missing.
  };
  using Persons = std::vector<Person>;  ///< in rank order

  explicit GroupNews(LogLevel level, int fd = 2) noexcept : level_(level), fd_(fd) {}

  static Persons members_of(group::LocalNode& node, const group::View& view);
  /// Returns words like "rank 1 (host a) has died; rank 2 (host b), rank 3 (host c) are out of reach".
  static std::string absences_of(const Persons& missing);

  void set_program_step(std::uint64_t step) noexcept { program_step_ = step; }
  /// Returns "step 40", by the program's own count if it has told that.
  [[nodiscard]] std::string step(std::uint64_t of_group) const;

  /// `meeting`: where newcomers look for the group; may be empty.
  void found(Persons members, int rank, const std::string& meeting);
  /// Asks the node what has become of the members of the last view. That is due before enter().
  void note_absences(const group::LocalNode& node);
  /// This process has entered a view as `rank`.
  void enter(Persons members, int rank, const group::View& view);
  /// The members that are not `missing` are too few to go on. Says so once, until the next view.
  void lack_quorum(const Log& log, const Persons& missing, int size, std::uint64_t of_group, double timeout_seconds);
  /// The others go on without this process.
  void leave() noexcept;

 private:
  [[nodiscard]] Log log_of(int rank, bool is_speaker, std::size_t size) const;
  void tell_change(const Persons& members, int rank, const group::View& view);

  LogLevel level_;
  int fd_;
  std::optional<std::uint64_t> program_step_;
  Persons members_;  // It is empty while this process is no member.
  int rank_ = -1;
  bool was_member_ = false;
  bool lacks_quorum_ = false;
  std::multiset<std::string> hosts_of_lost_;
};

}  // namespace gossamer
