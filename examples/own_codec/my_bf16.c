/* bfloat16 as a codec of one's own. After register_my_bf16(), `my_bf16:ef=off` gives the results of `bf16`. */
#include <gossamer/gossamer.h>
#include <string.h>

static const char* encode(void* context, const goss_chunk* chunk, const float* values, void* payload, size_t* bytes) {
  (void)context;
  uint16_t* halves = payload;
  for (size_t i = 0; i < chunk->count; ++i) {
    uint32_t bits;
    memcpy(&bits, &values[i], sizeof bits);
    const uint32_t half = (bits + 0x7fff + (bits >> 16 & 1)) >> 16;      /* rounds to the nearest even */
    halves[i] = (uint16_t)((half & 0x7fff) == 0x7f80 ? half - 1 : half); /* stays finite */
  }
  *bytes = 2 * chunk->count;
  return NULL;
}

static const char* decode(void* context, const goss_chunk* chunk, const void* payload, size_t bytes, float* values) {
  (void)context;
  if (bytes != 2 * chunk->count) return "the payload does not have two bytes for each value";
  const uint16_t* halves = payload;
  for (size_t i = 0; i < bytes / 2; ++i) {
    const uint32_t bits = (uint32_t)halves[i] << 16;
    memcpy(&values[i], &bits, sizeof bits);
  }
  return NULL;
}

goss_status register_my_bf16(void) {
  const goss_codec codec = {sizeof codec, "my_bf16", encode, decode, .version = "1", .bits = 16};
  return goss_codec_register(&codec);
}
