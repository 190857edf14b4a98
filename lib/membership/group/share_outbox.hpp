#pragma once

#include <atomic>
#include <deque>
#include <map>
#include <memory>

#include "lib/membership/group/messages.hpp"

namespace gossamer::group {

/// The newcomers that get the same shares. Newcomers may leave an audience, but none is added.
struct Audience {
  TransferId transfer;
  Names newcomers;
  /// Counts the parcels so far. It is null if the shares travel whole.
  std::shared_ptr<std::atomic<std::uint64_t>> parcels{};
};

/// A share in envelopes. Packing copies all bytes, so it must not hold up the port's thread.
struct PackedShare {
  struct Part {
    Blob envelope;
    std::uint32_t rank = 0;  ///< Parcel describes this field and the next two.
    std::uint64_t number = 0;
    Name relay = 0;
    bool is_with_relay = false;
  };

  PackedShare(std::uint64_t group, const Audience& audience, Share share);

  TransferId transfer;
  std::uint64_t step;
  bool is_awaited;  ///< The members wait for the newcomers.
  Names newcomers;
  std::vector<std::shared_ptr<Part>> parts;
};

/// Decides when and by which way a member's shares go to each newcomer. It has no sockets, threads or clocks.
///
/// Results wait until the newcomer has the whole state. Otherwise they would take the newcomer's link from the members
/// that are still sending their part of the state. A relayed parcel is kept until the newcomer has confirmed it. The
/// parcel goes to the newcomer directly if the way by the relay fails, or if the members wait for a newcomer that
/// lags.
class ShareOutbox {
 public:
  struct Outgoing {
    Name to;
    std::shared_ptr<const Blob> envelope;
  };

  /// Makes all earlier shares for this newcomer void, and gives up the parcels that it was to relay.
  void begin(Name newcomer, TransferId transfer, const JoinRequest& request);
  /// Skips the newcomers for which the share's transfer has not begun.
  void add(const PackedShare& share);
  void hear(Name newcomer, const JoinRequest& request);
  /// Is due whenever envelopes for the newcomer may have been lost.
  void forget(Name newcomer);
  std::vector<Outgoing> take_outgoing() noexcept { return std::exchange(outgoing_, {}); }

 private:
  struct Item {
    std::uint64_t step;
    std::shared_ptr<PackedShare::Part> part;
    bool may_be_relayed;  // A line that comes about later may have missed the parcel.
  };
  struct Receiver {
    TransferId transfer;
    JoinRequest request;
    bool is_late = false;  // The members wait for more than the last results.
    std::deque<Item> unsent{};
    std::map<Name, std::deque<Item>> relayed{};  // by relay
  };

  [[nodiscard]] bool can_relay(Name relay, const Receiver& receiver) const;
  void bypass_relays(Name newcomer, Receiver& receiver);
  void send_due(Name newcomer, Receiver& receiver);
  void send(Name to, const Item& item);

  std::map<Name, Receiver> receivers_;
  std::vector<Outgoing> outgoing_;
};

}  // namespace gossamer::group
