// Ethernet frames as TAP devices pass them: behind a header, and up to 64 KiB of one TCP stream as a single frame
// (TSO), which saves the switch most of its work. What happens to packets happens to the segments of such a frame.
#pragma once

#include <linux/virtio_net.h>
#include <stddef.h>
#include <stdint.h>

enum { kHeader = sizeof(struct virtio_net_hdr), kEthernet = 14, kLongestFrame = 70000 };

typedef struct Frame {
  struct Frame* next;
  int64_t due;  // when it gets to where it is under way to, ns
  int to;       // host
  size_t bytes;
  unsigned char data[];  // header and Ethernet frame
} Frame;

// A frame that is no long one is one segment.
typedef struct {
  size_t headers, payload;  // bytes of the frame; each segment has the headers
  size_t each, count;       // payload of a segment, the last one's aside
} Segments;

Segments segments_of(const unsigned char* data, size_t bytes);

// The segments [first, end) as a frame of their own, to be freed by free().
Frame* copy_segments(const unsigned char* data, const Segments* segments, size_t first, size_t end);

void fail(const char* what);  // ends the process, with the reason in errno
