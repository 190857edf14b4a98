#include <cstdio>

#include "base/json.hpp"
#include "base/number.hpp"
#include "tools/codecs/codecs.hpp"
#include "tools/table.hpp"

namespace gossamer::tools {
namespace {

/// The value as text, or "-" for 0, which means that the figure does not apply.
std::string cell(double value, int decimals) {
  return value > 0 ? fixed(value, decimals) : "-";
}

std::string error_cell(double error) {
  if (error == 0) return "0";
  return error > 0 && error < 0.001 ? scientific(error, 1) : cell(error, 3);
}

std::vector<Cells> table_of(const CodecsOptions& options, const std::vector<CodecRow>& rows) {
  std::vector<Cells> table = {{"codec", "reduces", "EF", "payload (B)", "ratio",
                               "ring of " + std::to_string(options.ranks), "error", "encode (GB/s)",
                               "decode-add (GB/s)"}};
  if (options.device) table.front().insert(table.front().end(), {"GPU encode (GB/s)", "GPU decode-add (GB/s)"});
  for (const CodecRow& row : rows) {
    table.push_back({row.spec, row.reduction, row.error_feedback ? "on" : "off", cell(row.payload_bytes, 0),
                     cell(row.ratio, 1), cell(row.ring_ratio, 1), error_cell(row.error), cell(row.encode_rate, 2),
                     cell(row.decode_rate, 2)});
    if (options.device) {
      table.back().insert(table.back().end(), {cell(row.gpu_encode_rate, 1), cell(row.gpu_decode_rate, 1)});
    }
  }
  return table;
}

constexpr std::size_t kWords = 3;  // columns that hold words come first

void print_json(const CodecsOptions& options, const Subjects& subjects, const std::vector<CodecRow>& rows) {
  JsonWriter out;
  out.open_object();
  out.text("version", GOSSAMER_VERSION);
  out.text("input", subjects.origin);
  out.integer("elements", subjects.count());
  out.integer("ranks", static_cast<std::uint64_t>(options.ranks));
  out.open_array("codecs");
  for (const CodecRow& row : rows) {
    out.open_object();
    out.text("spec", row.spec);
    out.text("reduction", row.reduction);
    out.flag("error_feedback", row.error_feedback);
    out.number("payload_bytes", row.payload_bytes);
    out.number("ratio", row.ratio);
    out.number("ring_ratio", row.ring_ratio);
    out.number("error", row.error);
    out.number("encode_gb_per_second", row.encode_rate);
    out.number("decode_gb_per_second", row.decode_rate);
    out.number("gpu_encode_gb_per_second", row.gpu_encode_rate);
    out.number("gpu_decode_gb_per_second", row.gpu_decode_rate);
    out.open_array("broken");
    for (const std::string& each : row.broken) out.text({}, each);
    out.close();
    out.close();
  }
  out.close();
  out.close();
  std::printf("%s\n", out.str().c_str());
}

}  // namespace

void print_rows(const CodecsOptions& options, const Subjects& subjects, const std::vector<CodecRow>& rows) {
  if (options.json) return print_json(options, subjects, rows);
  const std::vector<Cells> table = table_of(options, rows);
  if (options.markdown) return print_markdown(table, kWords);
  std::printf("# %s\n", subjects.origin.c_str());
  std::printf("# payload: of one rank; ratio: the input's bytes to these; ring: predicted ratio of the bytes sent,\n");
  std::printf(
      "# against the dense ring; error: of one encode, |decode(encode(x)) - x| / |x|; rates: input, one core\n");
  print_table(table, kWords);
}

}  // namespace gossamer::tools
