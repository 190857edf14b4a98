#pragma once

#include <chrono>
#include <cstddef>

/// The limits by which all-reduces choose their way, and by which topology/ predicts their time. Sizes are fixed, and
/// are not bandwidth times delay: the way decides about the last bits of a sum, which a run is to repeat.
namespace gossamer::limits {

/// Hosts with a longer round trip are far from each other.
inline constexpr std::chrono::milliseconds kFar{4};
inline constexpr double kFarSeconds = std::chrono::duration<double>(kFar).count();
/// Speculative sums copy so many bytes for each second of the round trip. A core copies 20 times as fast.
inline constexpr double kCopiedBytesPerSecond = 100e6;

// ---- Sums that travel with the headers ------------------------------------------------------------------------------

/// More ranks merge their records.
inline constexpr std::size_t kMostGatheringRanks = 64;
/// The data in the records of all ranks together. A slow network takes as long for these bytes as for a step.
inline constexpr std::size_t kMostGatheredBytes = std::size_t{32} << 10;
/// Records with more data than this, of all ranks together, are relayed by a job. Without a job each step copies them.
inline constexpr std::size_t kMaxRelayedBytes = std::size_t{2} << 10;
/// The data in a record that is merged.
inline constexpr std::size_t kMostMergedBytes = 512;
/// A rank exchanges records with so many peers in one step.
inline constexpr std::size_t kPeersAtOnce = 7;
/// So many further bytes cost about as much as a further message.
inline constexpr double kBytesOfAStep = 3072;
/// Between near hosts, uncompressed sums of so many bytes travel with the headers, or take shortcuts.
inline constexpr std::size_t kMostNearBytes = std::size_t{64} << 10;
/// A sum that travels with the headers trades messages for copies. Messages in UCX's shared memory cost little.
inline constexpr std::size_t kMostPiggybackBytesOnOneHost = std::size_t{24} << 10;
/// Two ranks swap so many bytes with their headers over TCP, which sends them without a copy. A ring sends as many.
inline constexpr std::size_t kMaxSwappedBytes = std::size_t{256} << 10;
/// The bucket of an average has no other way that is as quick.
inline constexpr std::size_t kMostPiggybackBytesOfBucket = std::size_t{256} << 10;

// ---- Ranks of one host ----------------------------------------------------------------------------------------------

/// A host with more ranks is *full*. On 8 caches of 8 ranks, each rank reads 0.22 times a tensor's bytes from other
/// caches if ranks sum by cache, and 1.75 times if not. No host of that size has been timed.
inline constexpr std::size_t kFewRanksOnHost = 16;
/// A share leaves its host in messages of its own. So a full host cuts no shorter shares.
inline constexpr std::size_t kShortestShareBytes = std::size_t{4} << 10;

// ---- Shortcuts ------------------------------------------------------------------------------------------------------

/// Between far hosts, payloads of so many bytes take shortcuts.
inline constexpr std::size_t kMostFarBytes = std::size_t{2} << 20;
/// Between far hosts, prime factors are joined into dimensions of at most so many ranks.
inline constexpr std::size_t kFarRadix = 8;
/// A larger prime factor is a ring.
inline constexpr std::size_t kMostDirect = 32;

// ---- Slabs and chunks -----------------------------------------------------------------------------------------------

/// Length of a message unless the user says otherwise: long enough to outweigh its fixed costs, short enough for the
/// second-level cache.
inline constexpr std::size_t kMessageBytes = std::size_t{256} << 10;
/// Between near hosts, sums that take few hops divide that length by this number.
inline constexpr std::size_t kShorterOnFewHops = 8;
/// Messages up to this length go ahead of the answers. An uncompressed sum with shorter messages has one pipeline.
inline constexpr std::size_t kShortMessageBytes = std::size_t{64} << 10;
/// Two ranks sum so many uncompressed bytes as one slab. Its slot is as long as those of two pipelines.
inline constexpr std::size_t kMaxBytesOfSingleSlab = 4 * kMessageBytes;
/// Elements. Shorter chunks make more slabs, which cost more than their overlap saves.
inline constexpr std::size_t kShortestChunk = 4096;
/// The slots may take this part of a tensor's bytes.
inline constexpr double kSlotShare = 0.245;
/// The slots for uncompressed values may take as much as so many messages, however short the tensor is.
inline constexpr std::size_t kLeastMessagesInSlots = 2;
/// The same for codecs with fused kernels: two pipelines of four slots. Tensors share three of the four.
inline constexpr std::size_t kFusedMessagesInSlots = 8;
/// The slots for merged payloads may take so many bytes, unless the tensor has fewer.
inline constexpr std::size_t kMergeSlotBytes = std::size_t{2} << 20;
/// Between far hosts so many slabs are under way at once.
inline constexpr std::size_t kFarPipelines = 16;
/// A rank that goes ahead sends so many messages before the first answer.
inline constexpr std::size_t kFirstBurst = 4;

}  // namespace gossamer::limits
