// Hosts with more ranks than this machine has cores. Their work is counted, since it cannot be timed.
#include <doctest/doctest.h>

#include <atomic>
#include <barrier>
#include <fstream>
#include <map>
#include <numeric>

#include "lib/api/guard.hpp"
#include "lib/host/cache_ranks.hpp"
#include "lib/host/host_tree.hpp"
#include "lib/state/shares.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::test::full_host_test {
namespace {

constexpr std::array<std::size_t, 5> kFullHosts = {48, 96, 127, 128, 192};

struct Layer {
  std::string name;
  Dims dims;
};

/// With torchvision's names.
std::vector<Layer> resnet50() {
  std::vector<Layer> layers;
  const auto add = [&](const std::string& convolution, const std::string& norm, const Dims& dims) {
    layers.push_back({convolution + ".weight", dims});
    for (const char* each : {".weight", ".bias"}) layers.push_back({norm + each, {dims.front()}});
  };
  std::size_t in = 64;
  add("conv1", "bn1", {in, 3, 7, 7});
  for (std::size_t stage = 0; const int blocks : {3, 4, 6, 3}) {
    const std::size_t width = std::size_t{64} << stage++;
    for (int block = 0; block < blocks; ++block, in = 4 * width) {
      const std::string at = sentence("layer", stage, ".", block, ".");
      add(at + "conv1", at + "bn1", {width, in, 1, 1});
      add(at + "conv2", at + "bn2", {width, width, 3, 3});
      add(at + "conv3", at + "bn3", {4 * width, width, 1, 1});
      if (block == 0) add(at + "downsample.0", at + "downsample.1", {4 * width, in, 1, 1});
    }
  }
  layers.push_back({"fc.weight", {1000, in}});
  layers.push_back({"fc.bias", {1000}});
  return layers;
}

/// The elements that each rank compresses.
std::vector<double> loads_of(const std::vector<Layer>& layers, std::size_t ranks) {
  std::vector<double> loads(ranks);
  for (const Layer& layer : layers) {
    const Shares shares =
        Shares::spread({DType::float32, layer.dims}, ranks, fnv1a(layer.name.data(), layer.name.size()));
    for (std::size_t place = 0; place < ranks; ++place) loads[place] += static_cast<double>(shares.range(place).count);
  }
  return loads;
}

/// Two sockets with caches of so many cores, and a rank on each core.
HostGroup group_of(std::size_t place, std::size_t ranks, std::size_t cores_of_cache) {
  std::vector<Place> places;
  for (std::size_t core = 0; core < ranks; ++core) {
    places.push_back({1, 2 * core < ranks ? 0 : 1, static_cast<int>(core / cores_of_cache * cores_of_cache)});
  }
  return HostGroup::of(static_cast<int>(place), Topology::from_spec("ring", places), places, Links::assumed(places),
                       {});
}

/// The bytes of all files in memory that this process has mapped, each file once.
std::size_t shared_bytes() {
  std::map<std::string, std::size_t> by_inode;
  std::ifstream maps("/proc/self/maps");
  for (std::string range, rights, offset, device, inode, name; maps >> range >> rights >> offset >> device >> inode;) {
    std::getline(maps, name);
    if (name.find("memfd:gossamer") == std::string::npos) continue;
    by_inode[inode] = std::stoull(range.substr(range.find('-') + 1), nullptr, 16) - std::stoull(range, nullptr, 16);
  }
  std::size_t bytes = 0;
  for (const auto& each : by_inode) bytes += each.second;
  return bytes;
}

/// Sums of these values are exact in float32.
float value_of(std::size_t i, int rank) {
  return static_cast<float>((i * 7 + static_cast<std::size_t>(rank) * 3) % 16);
}

std::vector<float> values_of(std::size_t count, int rank) {
  std::vector<float> values(count);
  for (std::size_t i = 0; i < count; ++i) values[i] = value_of(i, rank);
  return values;
}

void expect_sum(std::span<const float> sums, int ranks, float tolerance = 0) {
  std::array<float, 16> right{};
  for (std::size_t i = 0; i < right.size(); ++i) {
    for (int rank = 0; rank < ranks; ++rank) right[i] += value_of(i, rank);
  }
  for (std::size_t i = 0; i < sums.size(); ++i) {
    expect(std::abs(sums[i] - right[i % 16]) <= tolerance * right[i % 16], "element ", i, " of ", sums.size(), " is ",
           sums[i], " instead of ", right[i % 16]);
  }
}

TEST_CASE("the shares of a tensor cover it, keep its rows whole, and differ by a row") {
  for (const std::size_t ranks : {1, 2, 3, 4, 7, 16, 17, 127}) {
    for (const Dims& dims : {Dims{0}, {1}, {5003}, {0, 5}, {5, 0}, {1, 2000}, {7, 4096}, {64, 64}, {1009, 31, 2}}) {
      for (const bool keeps_matrix : {false, true}) {
        const Shape shape{DType::float32, dims};
        const Shares shares = Shares::spread(shape, ranks, 5, keeps_matrix);
        std::vector<int> owners(shape.count());
        std::vector<std::size_t> rows;
        for (std::size_t place = 0; place <= ranks; ++place) {
          const ElementRange range = shares.range(place);
          REQUIRE(range.end() <= owners.size());
          CHECK(shares.shape(place).count() == range.count);
          for (std::size_t i = range.offset; i < range.end(); ++i) ++owners[i];
          if (range.count > 0) rows.push_back(shares.shape(place).dims.front());
        }
        CHECK(std::ranges::count(owners, 1) == std::ssize(owners));
        if (dims.size() > 1 && !rows.empty()) CHECK(std::ranges::max(rows) <= std::ranges::min(rows) + 1);
      }
    }
  }
}

TEST_CASE("all ranks of a full host compress about as much of ResNet-50") {
  REQUIRE(resnet50().size() == 161);
  for (const std::size_t ranks : kFullHosts) {
    const std::vector<double> loads = loads_of(resnet50(), ranks);
    const double busiest =
        std::ranges::max(loads) * static_cast<double>(ranks) / std::reduce(loads.begin(), loads.end());
    MESSAGE(ranks, " ranks: the busiest has ", busiest, " times the mean");
    CHECK(busiest <= 1.1);
  }
}

TEST_CASE("the layers of a narrow perceptron fall to different ranks") {
  std::vector<Layer> layers;
  for (int i = 0; i < 8; ++i) layers.push_back({sentence(2 * i, ".weight"), {64, 64}});
  for (const std::size_t ranks : kFullHosts) {
    const std::vector<double> loads = loads_of(layers, ranks);
    MESSAGE(ranks, " ranks: ", std::ssize(loads) - std::ranges::count(loads, 0.0), " work, the busiest on ",
            std::ranges::max(loads), " elements");
    CHECK(std::ranges::max(loads) < 64 * 64);
  }
}

TEST_CASE("a rank of a full host reads few cache lines for a sum of 8 bytes") {
  for (const std::size_t ranks : kFullHosts) {
    for (const std::size_t cores_of_cache : {std::size_t{6}, std::size_t{8}, ranks / 2 + 1}) {
      const HostGroup first = group_of(0, ranks, cores_of_cache);
      const std::size_t of_record = HostBoard::Layout{HeaderExchange::board_bytes(first, 8)}.head_distance() / 64;
      const std::size_t of_sleepers = (ranks + 63) / 64;
      std::size_t most = 0;
      std::size_t children = 0;
      for (std::size_t place = 0; place < ranks; ++place) {
        const HostTree tree(group_of(place, ranks, cores_of_cache));
        // Beside the records of its children a rank reads the root's record, and the counter of the next rank.
        const std::size_t records = first.merges_records() ? tree.children.size() + (tree.parent ? 1 : 0) : ranks - 1;
        most = std::max(most, records * of_record + 1 + of_sleepers);
        children += tree.children.size();
        CHECK(tree.parent.value_or(0) <= place);
      }
      MESSAGE(ranks, " ranks, ", cores_of_cache, " on a cache: ", most, " lines");
      CHECK(children == ranks - 1);
      if (ranks > 64) CHECK(most <= 32);
    }
  }
}

TEST_CASE("each share has one summer in each cache, whatever their sizes") {
  for (const std::size_t ranks : {17, 48, 127}) {
    std::vector<CacheRanks> all;
    for (std::size_t place = 0; place < ranks; ++place) all.emplace_back(group_of(place, ranks, 8));
    for (std::size_t share = 0; share < ranks; ++share) {
      std::vector<std::size_t> summers;
      for (std::size_t place = 0; place < ranks; ++place) {
        if (std::ranges::count(all[place].summed, share) > 0) summers.push_back(place);
      }
      CHECK(summers.size() == (ranks + 7) / 8);
      CHECK(summers == all[share].summers);
    }
  }
}

TEST_CASE("ResNet-50 takes less than half a GiB of shared memory on 128 ranks") {
  constexpr int kRanks = 128;
  ThreadGroup group(kRanks);
  std::size_t bytes = 0;
  const auto make_tensors = [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc caches=8");
    std::vector<TensorHandle> tensors;
    for (const Layer& layer : resnet50()) tensors.push_back(make_tensor(comm.get(), layer.name, layer.dims, ""));
    if (rank == 0) bytes = shared_bytes();
    ok(goss_barrier(comm.get()), "goss_barrier");
  };
  constexpr double kHangSeconds = 300;  // Under a sanitizer the work alone comes near the usual deadline.
  run_ranks(kRanks, make_tensors, kHangSeconds);
  MESSAGE(sentence(bytes >> 20, " MiB"));
  CHECK(bytes > 0);
  CHECK(bytes <= std::size_t{512} << 20);
}

TEST_CASE("a sum of 20 kB leaves a full host in four messages for each hop") {
  constexpr int kRanks = 96;
  constexpr int kOfHost = kRanks / 2;
  ThreadGroup group(kRanks);
  std::barrier all(kRanks);
  std::atomic<std::uint64_t> messages = 0;
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, sentence("transport=tcp caches=8 node=", kOfHost));
    const TensorHandle tensor = make_tensor(comm.get(), "surrogate", {5000}, "");
    const auto from_first_host = [&] {
      std::uint64_t count = 0;
      for (int peer = 0; peer < kOfHost; ++peer)
        count += comm->communicator->team().endpoint->received_from(peer).messages;
      return count;
    };
    const std::uint64_t before = from_first_host();
    all.arrive_and_wait();
    std::vector<float> data = values_of(5000, rank);
    const goss_status status = goss_allreduce(tensor.get(), data.data(), GOSS_SUM);
    if (rank >= kOfHost) messages += from_first_host() - before;
    all.arrive_and_wait();
    ok(status, "goss_allreduce");
    expect_sum(data, kRanks);
  });
  CHECK(messages == 1 + 4 + 4);  // These are the headers, the reduce-scatter and the all-gather.
  for (const std::size_t ranks : kFullHosts) CHECK(Shares::spread({DType::float32, {5000}}, ranks, 0).count() == 4);
}

TEST_CASE("full hosts sum tensors that their ranks start in different orders") {
  struct Job {
    int ranks;
    std::string config;
  };
  for (const Job& job : {Job{17, "caches=8"},
                         {19, "caches=off"},
                         {67, "caches=8"},
                         {36, "node=18 caches=4"},
                         {37, "node=20 caches=8"},
                         {68, "node=34 caches=8 codec=bf16"},
                         {36, "node=18 codec=int8"}}) {
    INFO(job.ranks, " ranks, ", job.config);
    const std::vector<Dims> shapes = {{0}, {1}, {127}, {5003}, {7, 1024}, {53, 1601}};
    ThreadGroup group(job.ranks);
    run_ranks(job.ranks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc " + job.config);
      std::vector<TensorHandle> tensors;
      for (const Dims& dims : shapes) tensors.push_back(make_tensor(comm.get(), sentence(count_of(dims)), dims, ""));
      for (int call = 0; call < 3; ++call) {
        std::vector<std::vector<float>> data(shapes.size());
        std::vector<goss_request*> requests(shapes.size());
        for (std::size_t turn = 0; turn < shapes.size(); ++turn) {
          const std::size_t i = (turn + static_cast<std::size_t>(rank + call)) % shapes.size();
          data[i] = values_of(count_of(shapes[i]), rank);
          if (call == 1 && rank == 5 && i == 5) data[i].back() = NAN;
          ok(goss_iallreduce(tensors[i].get(), data[i].data(), GOSS_SUM, &requests[i]), "goss_iallreduce");
        }
        for (std::size_t i = 0; i < shapes.size(); ++i) {
          const goss_status status = goss_wait(&requests[i]);
          expect(status == (call == 1 && i == 5 ? GOSS_ERR_NUMERIC : GOSS_OK), goss_last_error());
          if (status == GOSS_OK)
            expect_sum(data[i], job.ranks, job.config.find("codec") == std::string::npos ? 0 : 0.02F);
        }
      }
    });
  }
}

TEST_CASE("a full host sums shared arrays, and goes on after ranks have made different calls") {
  for (const int ranks : {19, 67}) {
    constexpr std::size_t kCount = 30011;
    ThreadGroup group(ranks);
    run_ranks(ranks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc caches=8");
      const TensorHandle tensor = make_tensor(comm.get(), "t", {kCount}, "");
      void* memory = nullptr;
      ok(goss_alloc(comm.get(), kCount * sizeof(float), &memory), "goss_alloc");
      const std::span data(static_cast<float*>(memory), kCount);
      for (const std::size_t count : {kCount, std::size_t{2}, kCount}) {
        std::ranges::copy(values_of(kCount, rank), data.begin());
        ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "goss_allreduce");
        expect_sum(data, ranks);
        std::vector<float> own = values_of(count, rank);
        ok(goss_comm_allreduce(comm.get(), own.data(), own.data(), count, GOSS_FLOAT32, GOSS_SUM, ""), "no tensor");
        expect_sum(own, ranks);
      }
      fails(goss_allreduce(tensor.get(), data.data(), rank == 9 ? GOSS_MEAN : GOSS_SUM), GOSS_ERR_MISMATCH, {"rank 9"},
            "another operation");
    });
  }
}

TEST_CASE("a matrix has the same shares under granularity=bundle, and its state goes on with the same bits") {
  constexpr int kRanks = 8;
  const Dims dims = {23, 512};
  for (const std::string config : {"codec=dgc:ratio=0.1", "codec=powersgd:rank=2", "codec=int8 mixing=choco"}) {
    INFO(config);
    std::vector<std::vector<std::byte>> states(kRanks);
    const auto train = [&](const std::string& granularity, int first_call, int end) {
      std::vector<std::vector<float>> results(kRanks);
      ThreadGroup group(kRanks);
      run_ranks(kRanks, [&](int rank) {
        const auto own = static_cast<std::size_t>(rank);
        const CommHandle comm = make_comm(group, rank, "transport=inproc node=4 log=error " + config + granularity);
        const TensorHandle tensor = make_tensor(comm.get(), "matrix", dims, "");
        std::vector<float> weights(count_of(dims));
        if (first_call == 4) ok(goss_broadcast(tensor.get(), weights.data(), 0), "a call before the load");
        if (first_call > 0) load(tensor.get(), states[own]);
        for (int call = first_call; call < end; ++call) {
          std::vector<float>& data = results[own] = normal_values(1, rank, call, count_of(dims));
          const bool mixes = config.ends_with("choco");
          ok(mixes ? goss_mix(tensor.get(), data.data()) : goss_allreduce(tensor.get(), data.data(), GOSS_MEAN),
             "call");
        }
        states[own] = save(tensor.get());
      });
      return results;
    };
    const auto whole = train("", 0, 6);
    train(" granularity=bundle", 0, 2);
    train("", 2, 4);
    CHECK(train("", 4, 6) == whole);
  }
}

}  // namespace
}  // namespace gossamer::test::full_host_test
