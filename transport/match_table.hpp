#pragma once

#include <cstddef>
#include <cstdint>
#include <new>
#include <utility>
#include <vector>

namespace gossamer {

/// Operations or messages that wait for their match, first in first out for each (sender, tag). A hash table of
/// intrusive lists, which allocates memory only to grow. `Entry` has the members sender, tag, previous and next. Not
/// thread-safe.
template <typename Entry>
class MatchTable {
 public:
  MatchTable() : buckets_(64) {}

  [[nodiscard]] bool is_empty() const noexcept { return count_ == 0; }

  void put(Entry& entry) noexcept {
    if (count_ >= buckets_.size()) grow();
    append(entry);
    ++count_;
  }

  /// Takes out the oldest entry with this sender and tag; null when there is none.
  Entry* take(int sender, std::uint64_t tag) noexcept {
    if (count_ == 0) return nullptr;
    for (Entry* entry = bucket_of(sender, tag).first; entry != nullptr; entry = entry->next) {
      if (entry->tag == tag && entry->sender == sender) {
        remove(*entry);
        return entry;
      }
    }
    return nullptr;
  }

  void remove(Entry& entry) noexcept {
    Bucket& bucket = bucket_of(entry.sender, entry.tag);
    (entry.previous != nullptr ? entry.previous->next : bucket.first) = entry.next;
    (entry.next != nullptr ? entry.next->previous : bucket.last) = entry.previous;
    entry.previous = entry.next = nullptr;
    --count_;
  }

  /// Takes out all entries for which `unwanted` is true, chained by `next`.
  template <typename Predicate>
  Entry* take_all(Predicate unwanted) noexcept {
    Entry* taken = nullptr;
    for (Bucket& bucket : buckets_) {
      for (Entry* entry = bucket.first; entry != nullptr;) {
        Entry& current = *entry;
        entry = current.next;
        if (!unwanted(current)) continue;
        remove(current);
        current.next = taken;
        taken = &current;
      }
    }
    return taken;
  }

  /// Takes out all entries, and then calls use(entry) for each.
  template <typename Use>
  void drain(const Use& use) noexcept {
    for (Entry* next = take_all([](const Entry&) { return true; }); next != nullptr;)
      use(*std::exchange(next, next->next));
  }

 private:
  struct Bucket {
    Entry* first = nullptr;
    Entry* last = nullptr;
  };

  Bucket& bucket_of(int sender, std::uint64_t tag) noexcept {
    const std::uint64_t mixed = (tag ^ (static_cast<std::uint64_t>(sender) << 40)) * 0x9E3779B97F4A7C15ULL;
    return buckets_[(mixed >> 32) & (buckets_.size() - 1)];
  }

  void append(Entry& entry) noexcept {
    Bucket& bucket = bucket_of(entry.sender, entry.tag);
    entry.previous = bucket.last;
    entry.next = nullptr;
    (bucket.last != nullptr ? bucket.last->next : bucket.first) = &entry;
    bucket.last = &entry;
  }

  void grow() noexcept {
    std::vector<Bucket> old;
    try {
      old.resize(buckets_.size() * 4);
    } catch (const std::bad_alloc&) {
      return;  // longer lists are slower, not wrong
    }
    std::swap(old, buckets_);
    for (const Bucket& bucket : old) {
      for (Entry* entry = bucket.first; entry != nullptr;) {
        Entry* const next = entry->next;
        append(*entry);
        entry = next;
      }
    }
  }

  std::vector<Bucket> buckets_;  ///< their number is a power of two
  std::size_t count_ = 0;
};

}  // namespace gossamer
