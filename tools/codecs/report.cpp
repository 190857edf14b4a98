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

/// Whether no other codec has both fewer bytes and a smaller lasting error in the ring.
bool is_on_front(const CodecRow& row, const std::vector<CodecRow>& rows) {
  const auto counts = [](const CodecFigures& ring) {
    return ring.ratio > 0 && std::string_view(ring.residual) != "explodes";
  };
  return counts(row.ring) && std::ranges::none_of(rows, [&](const CodecRow& other) {
           return counts(other.ring) && other.ring.ratio >= row.ring.ratio &&
                  other.ring.lasting_error < row.ring.lasting_error;
         });
}

std::vector<Cells> table_of(const CodecsOptions& options, const std::vector<CodecRow>& rows) {
  std::vector<Cells> table = {{"codec", "reduces", "EF", "payload (B)", "ratio",
                               "ring of " + std::to_string(options.ranks), "error", "encode (GB/s)",
                               "decode-add (GB/s)"}};
  if (options.device) table.front().insert(table.front().end(), {"GPU encode (GB/s)", "GPU decode-add (GB/s)"});
  table.front().insert(table.front().end(), {"ring's error", "lasting error", "residual", "front"});
  for (const CodecRow& row : rows) {
    table.push_back({row.spec, row.reduction, row.error_feedback ? "on" : "off", cell(row.payload_bytes, 0),
                     cell(row.ratio, 1), cell(row.ring.ratio, 1), error_cell(row.error), cell(row.encode_rate, 2),
                     cell(row.decode_rate, 2)});
    if (options.device) {
      table.back().insert(table.back().end(), {cell(row.gpu_encode_rate, 1), cell(row.gpu_decode_rate, 1)});
    }
    table.back().insert(table.back().end(),
                        {error_cell(row.ring.error), error_cell(row.ring.lasting_error),
                         *row.ring.residual != '\0' ? row.ring.residual : "-", is_on_front(row, rows) ? "yes" : "no"});
  }
  return table;
}

constexpr std::size_t kWords = 3;  // columns that hold words come first

void print_json(const CodecsOptions& options, const Subjects& subjects, const std::vector<CodecRow>& rows) {
  Json out;
  out["version"] = GOSSAMER_VERSION;
  out["input"] = subjects.origin;
  out["elements"] = subjects.count();
  out["ranks"] = options.ranks;
  out["codecs"] = Json::array();
  for (const CodecRow& row : rows) {
    Json& entry = out["codecs"].emplace_back();
    entry["spec"] = row.spec;
    entry["reduction"] = row.reduction;
    entry["error_feedback"] = row.error_feedback;
    entry["payload_bytes"] = row.payload_bytes;
    entry["ratio"] = row.ratio;
    entry["ring_ratio"] = std::isnan(row.ring.ratio) ? 0 : row.ring.ratio;
    entry["error"] = row.error;
    entry["encode_gb_per_second"] = row.encode_rate;
    entry["decode_gb_per_second"] = row.decode_rate;
    entry["gpu_encode_gb_per_second"] = row.gpu_encode_rate;
    entry["gpu_decode_gb_per_second"] = row.gpu_decode_rate;
    entry["ring_error"] = row.ring.error;
    entry["lasting_error"] = row.ring.lasting_error;
    entry["residual"] = row.ring.residual;
    entry["front"] = is_on_front(row, rows);
    entry["broken"] = row.broken;
  }
  out["notes"] = subjects.notes;
  std::puts(json_text(out).c_str());
}

}  // namespace

void print_rows(const CodecsOptions& options, const Subjects& subjects, const std::vector<CodecRow>& rows) {
  if (options.json) return print_json(options, subjects, rows);
  const std::vector<Cells> table = table_of(options, rows);
  if (options.markdown) {
    for (const std::string& note : subjects.notes) std::fprintf(stderr, "gossamer: %s\n", note.c_str());
    return print_markdown(table, kWords);
  }
  std::printf("# %s\n", subjects.origin.c_str());
  std::printf(
      "# payload: of one rank; ratio: the input's bytes to these; ring: ratio of the bytes that a real ring sends,\n");
  std::printf(
      "# against the dense ring; error: of one encode, |decode(encode(x)) - x| / |x|; rates: input, one core\n");
  std::printf("# ring's error: of one mean; lasting error: of the sum of 16 means; front: no codec beats it in both\n");
  std::printf("# the ring's bytes and the lasting error\n");
  for (const std::string& note : subjects.notes) std::printf("# %s\n", note.c_str());
  print_table(table, kWords);
}

}  // namespace gossamer::tools
