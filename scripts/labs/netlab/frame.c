#include "frame.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void fail(const char* what) {
  perror(what);
  exit(1);
}

Segments segments_of(const unsigned char* data, size_t bytes) {
  struct virtio_net_hdr header;
  memcpy(&header, data, sizeof header);
  Segments s = {0, bytes - kHeader, bytes - kHeader, 1};
  if (header.gso_type != VIRTIO_NET_HDR_GSO_TCPV4) return s;
  const size_t tcp_words = data[kHeader + header.csum_start + 12] >> 4;
  s.headers = header.csum_start + 4 * tcp_words;
  s.payload = bytes - kHeader - s.headers;
  s.each = header.gso_size;
  s.count = (s.payload + s.each - 1) / s.each;
  return s;
}

static uint32_t get16(const unsigned char* p) {
  return (uint32_t)p[0] << 8 | p[1];
}

static void put16(unsigned char* p, uint32_t value) {
  p[0] = (unsigned char)(value >> 8);
  p[1] = (unsigned char)value;
}

// The sum of checksums, of an even number of bytes.
static uint32_t add16(const unsigned char* p, size_t bytes, uint32_t sum) {
  for (size_t i = 0; i < bytes; i += 2) sum += get16(p + i);
  while (sum >> 16) sum = (sum & 0xffff) + (sum >> 16);
  return sum;
}

// Makes the headers of a long TCP frame those of its segments [first, end).
static void adapt_headers(Frame* frame, const Segments* segments, size_t first, size_t end) {
  enum { kFinAndPush = 0x09 };
  struct virtio_net_hdr header;
  memcpy(&header, frame->data, sizeof header);
  if (end - first == 1) {
    header.gso_type = VIRTIO_NET_HDR_GSO_NONE;
    header.gso_size = 0;
    memcpy(frame->data, &header, sizeof header);
  }
  unsigned char* ip = frame->data + kHeader + kEthernet;
  put16(ip + 2, (uint32_t)(frame->bytes - kHeader - kEthernet));
  put16(ip + 4, get16(ip + 4) + (uint32_t)first);
  put16(ip + 10, 0);
  put16(ip + 10, ~add16(ip, 4 * (size_t)(ip[0] & 15), 0));

  unsigned char* tcp = frame->data + kHeader + header.csum_start;
  uint32_t sequence;
  memcpy(&sequence, tcp + 4, sizeof sequence);
  sequence = htonl(ntohl(sequence) + (uint32_t)(first * segments->each));
  memcpy(tcp + 4, &sequence, sizeof sequence);
  if (end != segments->count) tcp[13] &= (unsigned char)~kFinAndPush;
  // Only of addresses, protocol and length: the receiver's kernel adds the rest.
  const size_t length = frame->bytes - kHeader - header.csum_start;
  put16(tcp + 16, add16(ip + 12, 8, IPPROTO_TCP + (uint32_t)length));
}

Frame* copy_segments(const unsigned char* data, const Segments* segments, size_t first, size_t end) {
  const size_t before = kHeader + segments->headers, start = first * segments->each;
  const size_t payload = (end == segments->count ? segments->payload : end * segments->each) - start;
  Frame* frame = malloc(sizeof *frame + before + payload);
  if (!frame) fail("malloc");
  frame->bytes = before + payload;
  memcpy(frame->data, data, before);
  memcpy(frame->data + before, data + before + start, payload);
  if (end - first < segments->count) adapt_headers(frame, segments, first, end);
  return frame;
}
