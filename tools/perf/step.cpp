#include "tools/perf/step.hpp"

#include <algorithm>
#include <cstdio>
#include <thread>

#include "base/deadline.hpp"
#include "base/json.hpp"
#include "base/number.hpp"
#include "tools/perf/input.hpp"
#include "tools/perf/measure.hpp"
#include "tools/table.hpp"

namespace gossamer::tools {
namespace {

/// Layer `i`, from the first: a Case has them in the order of the backward pass.
const TensorShape& layer(const Case& shapes, std::size_t i) {
  return shapes[shapes.size() - 1 - i];
}

/// A gradient, its tensor and the call on it.
struct Gradient {
  goss_tensor* tensor;
  std::vector<std::byte> data;
  goss_request* request = nullptr;
  Clock::time_point there{};
};

void note_arrival(void* context, goss_status /*status*/) {
  static_cast<Gradient*>(context)->there = Clock::now();
}

/// A model that trains. The first layer's gradient is the first.
class Model {
 public:
  Model(Session& session, const Case& shapes, const PerfOptions& options)
      : session_(session), tensors_(session, {shapes.rbegin(), shapes.rend()}, options.dtype) {
    part_ = std::chrono::duration_cast<Clock::duration>(
        Seconds(options.step_seconds / 3 / static_cast<double>(shapes.size())));
    for (std::size_t i = 0; i < shapes.size(); ++i) {
      const std::size_t count = layer(shapes, i).count();
      gradients_.push_back({tensors_.at(i), std::vector<std::byte>(count * element_size(options.dtype))});
      Inputs{options.seed, options.dtype}.fill(session.rank(), 0, gradients_.back().data);
    }
  }

  /// `sign`: 1 makes the gradients of the last layers the most urgent ones, which are posted first; -1 those of the
  /// first.
  void set_priorities(int sign) {
    for (std::size_t i = 0; i < gradients_.size(); ++i)
      expect_ok(goss_tensor_set_priority(gradients_[i].tensor, sign * static_cast<int>(i)), "priority");
  }

  /// Makes a step, and returns when each gradient was there and, last, when the step had ended.
  std::vector<double> step() {
    session_.barrier();
    const Clock::time_point start = Clock::now();
    Clock::time_point computed = start;
    for (auto gradient = gradients_.rbegin(); gradient != gradients_.rend(); ++gradient) {
      std::this_thread::sleep_until(computed += 2 * part_);
      expect_ok(goss_iallreduce(gradient->tensor, gradient->data.data(), GOSS_MEAN, &gradient->request), "all-reduce");
      expect_ok(goss_request_notify(gradient->request, note_arrival, &*gradient), "all-reduce");
    }
    std::vector<double> seconds;
    for (Gradient& gradient : gradients_) {
      expect_ok(goss_wait(&gradient.request), "all-reduce");
      seconds.push_back(Seconds(gradient.there - start).count());
      computed = std::max(computed, gradient.there) + part_;
      std::this_thread::sleep_until(computed);
    }
    seconds.push_back(seconds_since(start));
    return seconds;
  }

 private:
  Session& session_;
  CaseTensors tensors_;
  Clock::duration part_;  // in which the forward pass computes with one tensor; the backward pass takes twice as long
  std::vector<Gradient> gradients_;
};

/// For each of `columns` numbers, the median over the steps of the largest among the ranks.
std::vector<double> medians(Session& session, const std::vector<double>& mine, std::size_t columns) {
  const std::vector<double> all = session.gather(mine);
  const std::size_t steps = mine.size() / columns;
  std::vector<double> result;
  for (std::size_t column = 0; column < columns; ++column) {
    std::vector<double> slowest(steps, 0.0);
    for (std::size_t i = column; i < all.size(); i += columns)
      slowest[i / columns % steps] = std::max(slowest[i / columns % steps], all[i]);
    std::ranges::sort(slowest);
    result.push_back(quantile(slowest, 0.5));
  }
  return result;
}

StepTimes times_of(Session& session, const std::vector<double>& mine, std::size_t gradients) {
  StepTimes times{medians(session, mine, gradients + 1)};
  times.step = times.arrivals.back();
  times.arrivals.pop_back();
  return times;
}

void print_json(const StepComparison& steps, const Case& shapes, const PerfOptions& options, int ranks) {
  Json out;
  out["version"] = goss_version();
  out["ranks"] = ranks;
  out["config"] = options.communicator_config();
  out["compute_seconds"] = options.step_seconds;
  out["steps"] = options.iterations;
  out["step_seconds"] = steps.by_layer.step;
  out["step_seconds_as_posted"] = steps.as_posted.step;
  out["gradients"] = Json::array();
  for (std::size_t i = 0; i < shapes.size(); ++i) {
    Json& entry = out["gradients"].emplace_back();
    entry["name"] = layer(shapes, i).name;
    entry["there_seconds"] = steps.by_layer.arrivals[i];
    entry["there_seconds_as_posted"] = steps.as_posted.arrivals[i];
  }
  std::puts(json_text(out).c_str());
}

}  // namespace

StepComparison compare_steps(Session& session, const Case& shapes, const PerfOptions& options) {
  Model model(session, shapes, options);
  std::vector<double> by_layer;
  std::vector<double> as_posted;
  for (int step = -options.warmup; step < options.iterations; ++step) {
    for (const bool layers : {true, false}) {
      model.set_priorities(layers ? -1 : 1);
      const std::vector<double> seconds = model.step();
      std::vector<double>& all = layers ? by_layer : as_posted;
      if (step >= 0) all.insert(all.end(), seconds.begin(), seconds.end());
    }
  }
  return {times_of(session, by_layer, shapes.size()), times_of(session, as_posted, shapes.size())};
}

void print_steps(const StepComparison& steps, const Case& shapes, const PerfOptions& options, int ranks) {
  if (options.json) return print_json(steps, shapes, options, ranks);
  std::printf("# gossamer %s: training steps on %d ranks, %s; median of %d after %d\n", goss_version(), ranks,
              options.communicator_config().c_str(), options.iterations, options.warmup);
  std::printf("# computing is a sleep of %s ms, a third of it in the forward pass\n",
              fixed(options.step_seconds * 1e3, 0).c_str());
  const auto milli = [](double seconds) { return fixed(seconds * 1e3, 0); };
  std::vector<Cells> table{{"ms from the start of the step until", "first layer first", "in the order of posting"}};
  const auto add = [&](const std::string& what, double by_layer, double as_posted) {
    table.push_back({what, milli(by_layer), milli(as_posted)});
  };
  constexpr std::size_t kLines = 5;
  for (std::size_t line = 0; line < kLines; ++line) {
    const std::size_t i = line * (shapes.size() - 1) / (kLines - 1);
    add("gradient of " + layer(shapes, i).name, steps.by_layer.arrivals[i], steps.as_posted.arrivals[i]);
  }
  add("the forward pass has ended", steps.by_layer.step, steps.as_posted.step);
  print_table(table, 1);
}

}  // namespace gossamer::tools
