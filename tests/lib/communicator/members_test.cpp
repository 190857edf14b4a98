// Steps under on_failure=shrink, with ranks that are threads and leave of their own will. tests/members/ kills
// processes.
#include <doctest/doctest.h>
#include <sys/socket.h>

#include <filesystem>
#include <latch>

#include "lib/api/guard.hpp"
#include "lib/checkpoint/format.hpp"
#include "lib/communicator/steps/steps.hpp"
#include "lib/plan/sums/sum_transcript.hpp"
#include "tests/support/members.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::members_test {
namespace {

using namespace members;

void expect_refused(goss_status status, goss_status wanted, std::string_view words) {
  expect(status == wanted && std::string_view(goss_last_error()).find(words) != std::string_view::npos, "not '", words,
         "' but ", goss_status_string(status), ": ", goss_last_error());
}

/// What one rank has seen of its steps.
struct Account {
  std::vector<double> owed = std::vector<double>(kCount);  ///< its inputs, less its last residual
  std::vector<std::vector<float>> results;

  void step(goss_comm* comm, goss_tensor* tensor) {
    std::vector<float> data = gradient_of(begin(comm).batch);
    for (std::size_t i = 0; i < kCount; ++i) owed[i] += data[i];
    ok(goss_allreduce(tensor, data.data(), GOSS_SUM), "goss_allreduce");
    ok(goss_step_end(comm), "goss_step_end");
    results.push_back(std::move(data));
  }
  void close(goss_tensor* tensor) {
    std::vector<float> residual(kCount);
    ok(goss_tensor_residual(tensor, residual.data()), "goss_tensor_residual");
    for (std::size_t i = 0; i < kCount; ++i) owed[i] -= residual[i];
  }
};

TEST_CASE("while members leave, the others have the same bits, and keep what their codecs have dropped") {
  for (const char* keys : {"codec=identity", "codec=int4", "codec=topk:ratio=0.05 granularity=model",
                           "codec=powersgd topology=complete", "codec=int8 node=on progress=polling"}) {
    INFO(std::string(keys));
    constexpr int kRanks = 4;
    const std::string config = shrinking(keys);
    ThreadGroup group(kRanks);
    std::vector<Account> accounts(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, "");
      Account& mine = accounts[static_cast<std::size_t>(rank)];
      for (int step = 0; step < 2 * (rank + 1); ++step) {
        mine.step(comm.get(), tensor.get());
        expect(goss_comm_rank(comm.get()) == rank - step / 2 && goss_comm_size(comm.get()) == kRanks - step / 2,
               "rank ", goss_comm_rank(comm.get()), " of ", goss_comm_size(comm.get()), " after step ", step);
      }
      mine.close(tensor.get());
    });
    std::vector<double> balance(kCount);
    for (const Account& each : accounts) {
      CHECK(std::equal(each.results.begin(), each.results.end(), accounts.back().results.begin()));
      for (std::size_t i = 0; i < kCount; ++i) balance[i] += each.owed[i];
    }
    for (const std::vector<float>& result : accounts.back().results) {
      for (std::size_t i = 0; i < kCount; ++i) balance[i] -= result[i];
    }
    CHECK(std::abs(std::ranges::max(balance, {}, [](double each) { return std::abs(each); })) < 1e-3);
  }
}

TEST_CASE("a member may leave while its call is under way") {
  const std::string config = shrinking("codec=int8 node=off");
  ThreadGroup group(2);
  std::latch has_left(1);
  run_ranks(2, [&](int rank) {
    CommHandle comm = make_comm(group, rank, config);
    goss_tensor* const tensor = make_tensor(comm.get(), "w", {kCount}, "").release();  // It ends with the communicator.
    std::vector<float> data(kCount, 1);
    begin(comm.get());
    if (rank == 1) {
      goss_request* request = nullptr;
      ok(goss_iallreduce(tensor, data.data(), GOSS_SUM, &request), "goss_iallreduce");
      comm.reset();
      return has_left.count_down();
    }
    has_left.wait();
    ok(goss_allreduce(tensor, data.data(), GOSS_SUM), "goss_allreduce");
    ok(goss_step_end(comm.get()), "goss_step_end");
    expect(goss_comm_size(comm.get()) == 1 && std::abs(data[0] - 1) < 0.01, "a sum of ", data[0]);
  });
}

TEST_CASE("a departure breaks no call of a slower member that the leaver has finished") {
  const std::string config = shrinking("codec=identity node=off progress=polling topology=complete");
  ThreadGroup group(3);
  std::latch has_left(1);
  std::latch needs_leaver(1);
  run_ranks(3, [&](int rank) {
    CommHandle comm = make_comm(group, rank, config);
    goss_tensor* const tensor = make_tensor(comm.get(), "w", {kCount}, "").release();  // It ends with the communicator.
    std::vector<float> data(kCount, static_cast<float>(rank + 1));
    goss_request* request = nullptr;
    ok(goss_ibroadcast(tensor, data.data(), 0, &request), "goss_ibroadcast");
    if (rank == 2) {
      int is_done = 0;
      ok(goss_test(&request, &is_done), "goss_test");
      needs_leaver.wait();
      std::this_thread::sleep_for(std::chrono::milliseconds(100));  // A vote would have begun by now.
    }
    ok(goss_wait(&request), "goss_wait");
    expect(data.back() == 1, "a broadcast of ", data.back());
    begin(comm.get());
    if (rank == 0) {
      comm->steps->leave();
      return has_left.count_down();
    }
    has_left.wait();
    ok(goss_iallreduce(tensor, data.data(), GOSS_SUM, &request), "goss_iallreduce");
    if (rank == 1) needs_leaver.count_down();
    ok(goss_wait(&request), "goss_wait");
    ok(goss_step_end(comm.get()), "goss_step_end");
    expect(goss_comm_size(comm.get()) == 2 && data.back() == 2, "a sum of ", data.back());
  });
}

TEST_CASE("survivors regroup before the first step, and hear whether one of them has begun") {
  for (const auto& [one_begins, pause] : {std::pair(false, 0), {true, 0}, {false, 300}, {true, 300}}) {
    const std::string config = shrinking("codec=identity");
    ThreadGroup group(4);
    std::latch have_registered(4);
    run_ranks(4, [&, one_begins = one_begins, pause = pause](int rank) {
      const CommHandle comm = make_comm(group, rank, config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "");
      have_registered.arrive_and_wait();
      // After a pause the others have made a view with rank 0, and wait for it there.
      if (rank == 0) return std::this_thread::sleep_for(std::chrono::milliseconds(pause));
      int has_begun = -1;
      if (rank != 3 || !one_begins) {
        ok(goss_comm_regroup(comm.get(), &has_begun), "goss_comm_regroup");
        // Rank 0 may have left after this view was made.
        while (has_begun == 0 && goss_barrier(comm.get()) == GOSS_ERR_PEER) {
          ok(goss_comm_regroup(comm.get(), &has_begun), "goss_comm_regroup");
        }
        expect(has_begun == int{one_begins} && goss_comm_rank(comm.get()) == rank - 1, "has_begun is ", has_begun);
      }
      std::vector<float> data(kCount, 1);
      expect(begin(comm.get()).number == 0, "regrouping has counted as a step");
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "goss_allreduce");
      ok(goss_step_end(comm.get()), "goss_step_end");
      expect(data.back() == 3, "a sum of ", data.back());
      expect_refused(goss_comm_regroup(comm.get(), &has_begun), GOSS_ERR_ARGUMENT, "before the first goss_step_begin");
    });
  }
}

TEST_CASE("a change of the team that fails leaves the residuals where a checkpoint finds them") {
  ThreadGroup alone(1);
  const CommHandle comm = make_comm(alone, 0, "transport=inproc codec=int8");
  const std::array tensors = {make_tensor(comm.get(), "a", {kCount}, ""), make_tensor(comm.get(), "b", {kCount}, "")};
  for (const TensorHandle& each : tensors) ok(goss_tensor_set_residual(each.get(), gradient_of(0).data()), "set");
  const std::array before = {save(tensors[0].get()), save(tensors[1].get())};
  Tensor& tensor = *slot_of(tensors[0].get()).tensor;
  CarriedTensor first{tensor.plan().registered_codec(), read_state(before[0], tensor)};
  const CarriedTensor fitting = first;
  first.state.add("residual of nothing", {}, sizeof(float), {kCount, kCount});
  Communicator& inner = *comm->communicator;
  CHECK_THROWS_AS(inner.change_team(team_of_one(inner.team().config, nullptr), std::array{fitting, first}), Error);
  CHECK(std::array{save(tensors[0].get()), save(tensors[1].get())} == before);
}

TEST_CASE("push-sum weights add up to the number of members that are left") {
  const std::string config = shrinking("codec=identity");
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "");
    std::vector<float> model = gradient_of(0);
    ok(goss_push(tensor.get(), model.data()), "goss_push");
    for (int step = 0; step <= 2 * rank; ++step) {
      begin(comm.get());
      ok(goss_step_end(comm.get()), "goss_step_end");
    }
    double weight = 0;
    ok(goss_tensor_weight(tensor.get(), &weight), "goss_tensor_weight");
    expect(rank == 0 ? weight < 1 : weight == 1, "rank ", rank, " has the weight ", weight);
  });
}

TEST_CASE("tensors that travel alone on one host go on as a model when only one member is left, with a warning") {
  const std::string config = shrinking("codec=int8 node=on granularity=model mixing=mean outer=nesterov");
  const CapturedStderr warnings;
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, config);
    const std::array tensors = {make_tensor(comm.get(), "a", {kCount}, ""), make_tensor(comm.get(), "b", {kCount}, "")};
    const std::vector<float> start = gradient_of(0);
    std::array models = {start, start};
    for (int step = 0; step < 2 * (rank + 1); ++step) {
      begin(comm.get());
      std::array<goss_request*, 2> requests{};
      for (std::size_t i = 0; i < 2; ++i) ok(goss_imix(tensors[i].get(), models[i].data(), &requests[i]), "goss_imix");
      ok(goss_wait_all(2, requests.data()), "goss_wait_all");
      ok(goss_step_end(comm.get()), "goss_step_end");
      expect(models[0] == start && models[1] == start, "models that nobody trains have moved in step ", step);
    }
    expect(goss_comm_size(comm.get()) == 2 - rank, goss_comm_size(comm.get()), " members are left");
  });
  CHECK(warnings.text().find("the outer steps of 'a' begin anew, without their momentum") != std::string::npos);
}

TEST_CASE("a newcomer gets kept memory of any length and the members' codec, and follows the members") {
  constexpr std::size_t kLarge = 70001;
  // On one host codec=auto takes identity. So the founders take int8 over from a saved state.
  ThreadGroup alone(1);
  const CommHandle saver = make_comm(alone, 0, "transport=inproc codec=int8");
  const std::vector<std::byte> of_int8 = save(make_tensor(saver.get(), "w", {kLarge}, "").get());
  for (const char* keys : {"codec=int8 node=off", "codec=auto node=off"}) {
    INFO(std::string(keys));
    const std::string config = shrinking(keys);
    ThreadGroup founders(2);
    std::vector<std::vector<float>> models(3, std::vector<float>(kLarge));
    int followed = 0;
    run_ranks(3, [&](int rank) {
      const CommHandle comm = rank == 2 ? join(config) : make_comm(founders, rank, config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kLarge}, "");
      if (rank < 2) load(tensor.get(), of_int8);
      std::vector<float>& model = models[static_cast<std::size_t>(rank)];
      char together = 0;
      ok(goss_comm_keep(comm.get(), "model", model.data(), kLarge * sizeof(float)), "goss_comm_keep");
      ok(goss_comm_keep(comm.get(), "together", &together, 1), "goss_comm_keep");
      while (together < 3) {
        const goss_step step = begin(comm.get());
        std::vector<float> data = gradient_of(step.batch, kLarge);
        ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), "goss_allreduce");
        ok(goss_step_end(comm.get()), "goss_step_end");
        std::ranges::transform(model, data, model.begin(), std::plus<>());
        if (goss_comm_size(comm.get()) == 3) ++together;
        if (step.rank < 0) ++followed;
      }
      const std::string& codec = slot_of(tensor.get()).tensor->codec_spec();
      expect(codec.starts_with("int8"), "the codec is ", codec);
      std::vector<float> ones(kLarge, 1);
      ok(goss_comm_allreduce(comm.get(), ones.data(), ones.data(), kLarge, GOSS_FLOAT32, GOSS_SUM, ""),
         "without a tensor");
      expect(std::abs(ones.back() - 3) < 0.05, "a sum of ", ones.back());
    });
    CHECK(followed > 0);
    CHECK(models[0] == models[1]);
    CHECK(models[0] == models[2]);
  }
}

TEST_CASE("lists of arrays that first come within steps outlast a departure, and newcomers learn them") {
  // The members wait for a newcomer of the short model, and a newcomer of the long one follows them.
  for (const std::size_t count : {std::size_t{1031}, std::size_t{70001}}) {
    for (const char* keys : {"codec=int8 node=off", "codec=int8 node=on", "codec=int4 granularity=model", ""}) {
      INFO(count, " values, ", std::string(keys));
      const std::string config = shrinking(keys);
      constexpr std::size_t kShort = 1279;
      ThreadGroup founders(3);
      std::latch has_left(1);
      std::vector<std::vector<float>> models(4, std::vector<float>(count + 3 * kShort));
      run_ranks(4, [&](int rank) {
        if (rank == 3) has_left.wait();
        CommHandle comm = rank == 3 ? join(config) : make_comm(founders, rank, config);
        std::vector<float>& model = models[static_cast<std::size_t>(rank)];
        char together = 0;
        ok(goss_comm_keep(comm.get(), "model", model.data(), model.size() * sizeof(float)), "goss_comm_keep");
        ok(goss_comm_keep(comm.get(), "together", &together, 1), "goss_comm_keep");
        while (together < 4) {
          const goss_step step = begin(comm.get());
          if (rank == 2 && step.number == 2) {
            comm.reset();
            return has_left.count_down();
          }
          // All ranks have the same gradient, so that its mean is known whoever takes part.
          const std::vector<float> gradient = gradient_of(step.number, model.size());
          std::vector<float> data = gradient;
          const std::array<goss_array, 4> arrays = {{{data.data(), GOSS_FLOAT32, 1, kShort},
                                                     {&data[kShort], GOSS_FLOAT32, 1, kShort},
                                                     {&data[2 * kShort], GOSS_FLOAT32, 1, kShort},
                                                     {&data[3 * kShort], GOSS_FLOAT32, 1, count}}};
          const goss_samples mine{2, 0.5};
          goss_samples all{};
          // Model 1 first comes in the step of the departure, and behind a call that has been made.
          ok(goss_allreduce_arrays(comm.get(), 7, 3, &arrays[1], GOSS_MEAN, &mine, &all), "the list of each step");
          if (step.number % 3 == 2)
            ok(goss_allreduce_arrays(comm.get(), 1, 1, arrays.data(), GOSS_MEAN, nullptr, nullptr), "the rare list");
          ok(goss_step_end(comm.get()), "goss_step_end");
          const int size = goss_comm_size(comm.get());
          expect(step.rank < 0 || all.weight == 2 * size, "the total is ", all.weight, " in step ", step.number);
          expect(all.loss == 0.5, "the loss is ", all.loss);
          for (std::size_t i = 0; i < data.size(); ++i) {
            if (std::abs(data[i] - gradient[i]) > 1) expect(false, "a mean of ", data[i], " for ", gradient[i]);
            model[i] += data[i];
          }
          if (step.number > 2 && size == 3) ++together;
        }
      });
      CHECK(models[0] == models[1]);
      CHECK(models[0] == models[3]);
    }
  }
}

TEST_CASE("a new list disturbs no call before its step, and lists that differ are forgotten") {
  for (const char* keys : {"codec=int8 node=off", "codec=int8 node=on", ""}) {
    INFO(std::string(keys));
    const std::string config = shrinking(keys);
    ThreadGroup group(3);
    run_ranks(3, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "");
      std::vector<float> data(kCount, static_cast<float>(rank));
      goss_request* request = nullptr;
      ok(goss_ibroadcast(tensor.get(), data.data(), 0, &request), "goss_ibroadcast");
      if (rank == 2) std::this_thread::sleep_for(std::chrono::milliseconds(50));  // The others are in the step by now.
      ok(goss_wait(&request), "the broadcast before the step");
      for (const bool differs : {false, true, false}) {
        std::ranges::fill(data, 1.0F);
        const goss_array array{data.data(), GOSS_FLOAT32, 1, differs && rank == 1 ? kCount - 1 : kCount};
        begin(comm.get());
        ok(goss_allreduce_arrays(comm.get(), 0, 1, &array, GOSS_SUM, nullptr, nullptr), "goss_allreduce_arrays");
        const goss_status status = goss_step_end(comm.get());
        expect(status == (differs ? GOSS_ERR_MISMATCH : GOSS_OK), "the step ends with ", goss_last_error());
        expect(std::abs(data[0] - (differs ? 1.0F : 3.0F)) < 0.1F, "a sum of ", data[0]);
        expect(comm->communicator->tensors().registered().size() == 2, "a list too many or too few");
      }
    });
  }
}

TEST_CASE("the transcript of a sum is the same on all ranks, short, and gives the result") {
  for (const char* codec :
       {"int8", "int4", "bf16", "efsign", "qsgd", "topk:ratio=0.05", "powersgd", "topk:ratio=0.05,reduce=allgather"}) {
    INFO(std::string(codec));
    ThreadGroup group(3);
    std::vector<std::vector<std::byte>> transcripts(3);
    run_ranks(3, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc node=off");
      const TensorHandle handle = make_tensor(comm.get(), "w", {kRows, kColumns}, codec);
      TensorSlot& slot = slot_of(handle.get());
      const Tensor& tensor = *slot.tensor;
      SumTranscript transcript;
      std::vector<float> data;
      for (std::uint64_t call = 0; call < 3; ++call) {
        data = gradient_of(3 * call + static_cast<std::uint64_t>(rank));
        const SumRequest request{
            .data = reinterpret_cast<std::byte*>(data.data()), .op = Op::mean, .transcript = &transcript};
        slot.comm->post(Exchange{slot, request}, Communicator::Form::blocking);
        slot.comm->wait(slot);
      }
      const auto encoded = transcript.encode(tensor.codec_spec());
      expect(encoded.size() < 2.1 * kCount, "no short transcript");
      std::vector<float> replayed(kCount);
      SumTranscript::replay(encoded, tensor.shape(), std::as_writable_bytes(std::span(replayed)));
      expect(replayed == data, "another result");
      const Bytes result = std::as_bytes(std::span(data));
      expect(SumTranscript::gives(encoded, tensor.shape(), result), "the result is not known again");
      data[0] += 1;
      expect(!SumTranscript::gives(encoded, tensor.shape(), result), "a transcript of other values");
      transcripts[static_cast<std::size_t>(rank)] = encoded;
    });
    CHECK(std::ranges::count(transcripts, transcripts.front()) == 3);
  }
}

TEST_CASE("calls in the wrong place are refused, and the steps go on") {
  ThreadGroup group(1);
  const CommHandle owned = make_comm(group, 0, shrinking(""));
  goss_comm* const comm = owned.get();
  const TensorHandle tensor = make_tensor(comm, "w", {1}, "");
  float value = 3;
  goss_step step{};
  goss_request* request = nullptr;
  void* memory = nullptr;
  expect_refused(goss_step_end(comm), GOSS_ERR_ARGUMENT, "no step has begun");
  expect_refused(goss_alloc(comm, 8, &memory), GOSS_ERR_UNSUPPORTED, "on_failure=shrink");
  expect_refused(goss_comm_keep(comm, "x", nullptr, 8), GOSS_ERR_ARGUMENT, "memory is NULL");
  ok(goss_iallreduce(tensor.get(), &value, GOSS_SUM, &request), "between steps");
  expect_refused(goss_step_begin(comm, &step), GOSS_ERR_ARGUMENT, "a call on 'w' is under way");
  ok(goss_wait(&request), "goss_wait");
  begin(comm);
  expect_refused(goss_step_begin(comm, &step), GOSS_ERR_ARGUMENT, "step 0 has begun");
  expect_refused(goss_barrier(comm), GOSS_ERR_UNSUPPORTED, "goss_barrier could not be made again");
  expect_refused(goss_broadcast(tensor.get(), &value, 0), GOSS_ERR_UNSUPPORTED, "goss_broadcast");
  goss_tensor* late = nullptr;
  expect_refused(goss_tensor_create(comm, "v", GOSS_FLOAT32, 0, nullptr, "", &late), GOSS_ERR_ARGUMENT, "comes before");
  ok(goss_iallreduce(tensor.get(), &value, GOSS_SUM, &request), "in a step");
  expect_refused(goss_step_end(comm), GOSS_ERR_ARGUMENT, "wait for it first");
  ok(goss_wait(&request), "goss_wait");
  expect_refused(goss_allreduce(tensor.get(), &value, GOSS_SUM), GOSS_ERR_ARGUMENT, "has been exchanged in this step");
  ok(goss_step_end(comm), "goss_step_end");
  ok(goss_barrier(comm), "between steps");
  CHECK(begin(comm).number == 1);
  CHECK(value == 3);
}

int listening_sockets() {
  int count = 0;
  for (const auto& file : std::filesystem::directory_iterator("/proc/self/fd")) {
    const int fd = parse_number<int>(file.path().filename().string()).value();
    int listens = 0;
    socklen_t bytes = sizeof listens;
    if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &bytes) == 0) count += listens;
  }
  return count;
}

TEST_CASE("a rank that outlives failures has one listener") {
  for (const std::string& config : {shrinking(""), std::string("on_failure=continue")}) {
    INFO(config);
    const int before = listening_sockets();
    ThreadGroup group(3);
    run_ranks(3, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, config + " transport=tcp");
      group.barrier();
      const int listeners = listening_sockets() - before;
      group.barrier();
      expect(listeners == 3, "three ranks have ", listeners, " listeners");
    });
  }
}

TEST_CASE("a transport with which members cannot change is refused") {
  ThreadGroup group(1);
  CHECK(try_comm(group, 0, shrinking("transport=inproc")) == GOSS_ERR_ARGUMENT);
  CHECK(std::string(goss_last_error()).starts_with("on_failure=shrink does not go with"));
}

TEST_CASE("under codec=auto a single founder hears that nothing will be compressed") {
  const CapturedStderr warnings;
  ThreadGroup group(1);
  make_comm(group, 0, shrinking("codec=auto"));
  CHECK(warnings.text().find("a single founder") != std::string::npos);
}

}  // namespace
}  // namespace gossamer::test::members_test
