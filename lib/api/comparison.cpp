// The functions by which bindings compare codecs.
#include "lib/comparison/comparison.hpp"

#include "base/interruption.hpp"
#include "lib/api/guard.hpp"

using namespace gossamer;

struct goss_comparison {
  Comparison comparison;
  std::string failure{};
  std::string notes{};
};

goss_status goss_comparison_create(int ranks, int calls, size_t gradients, size_t sample,
                                   goss_comparison** comparison) {
  return guard([&] {
    required(comparison, "comparison");
    *comparison = new goss_comparison{Comparison({ranks, calls, gradients, sample})};
  });
}

goss_status goss_comparison_add(goss_comparison* comparison, int count, const goss_tensor_descriptor* arrays,
                                const void* const* data) {
  return guard([&] {
    if (count < 0) fail(Status::argument, "count is ", count, ": take 0 or more");
    std::vector<GradientArray> gradient;
    for (int i = 0; i < count; ++i) {
      const goss_tensor_descriptor& array = (&required(arrays, "arrays"))[i];
      if (array.struct_size != sizeof array) {
        fail(Status::argument, "struct_size is ", array.struct_size, ": set it to sizeof(goss_tensor_descriptor)");
      }
      const std::string_view codec = text_of(array.codec);
      if (!codec.empty() && codec != "identity") fail(Status::argument, "codec is ", codec, ": take NULL or identity");
      gradient.push_back({&required(array.name, "name"), shape_of(array.dtype, array.ndim, array.dims),
                          static_cast<const std::byte*>((&required(data, "data"))[i]), !codec.empty()});
    }
    required(comparison, "comparison").comparison.add(std::move(gradient));
  });
}

goss_status goss_comparison_run(goss_comparison* comparison, const char* codec, int (*goes_on)(int call),
                                goss_codec_figures* figures) {
  return guard([&] {
    goss_comparison& own = required(comparison, "comparison");
    if (required(figures, "figures").struct_size < sizeof *figures) {
      fail(Status::argument, "struct_size is ", figures->struct_size, ": set it to sizeof(goss_codec_figures)");
    }
    const CodecFigures found = own.comparison.run(&required(codec, "codec"), [goes_on](int call) {
      expect_no_interruption();
      if (goes_on != nullptr && goes_on(call) == 0) fail(Status::peer, "the program has ended the comparison");
    });
    own.failure = found.failure;
    own.notes.clear();
    for (const std::string& note : own.comparison.notes()) own.notes += note + "\n";
    *figures = {figures->struct_size, found.bytes, found.ratio,    found.error,         found.lasting_error,
                found.residual_size,  found.speed, found.residual, own.failure.c_str(), own.notes.c_str()};
  });
}

void goss_comparison_destroy(goss_comparison* comparison) {
  delete comparison;
}
