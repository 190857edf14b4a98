// The switch between hosts whose links have a rate, a delay, jitter and loss. Makes their devices eth0, then goes to
// the background.
//
//   switch FILE NAMESPACE…   FILE has a line for each host, and is read again on SIGHUP:
//                            rate in bit/s or 0, delay in ns, jitter in ns, loss as a fraction, queue in ns
//
// A frame takes the delay of its sender's link, waits for its turn on the receiver's link at that link's rate, and
// takes its delay. What would wait longer than the queue is long is dropped. The rate out of a host is not the switch's
// part: a qdisc on its eth0 holds the host's sockets back.
#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "frame.h"
#include "tap.h"

enum { kMostHosts = 99, kFramesAtOnce = 64 };

typedef struct {
  Frame *first, **end;
  int64_t last;  // when the last frame is due: jitter does not change the order
} Queue;

typedef struct {
  int tap;
  double rate, delay, jitter, loss, queue;
  int64_t busy_until;       // the link towards the host
  Queue leaving, arriving;  // frames between the host and the switch
} Host;

static Host hosts[kMostHosts];
static int host_count;
static volatile sig_atomic_t changed;

static void on_change(int signal) {
  (void)signal;
  changed = 1;
}

static int64_t now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec * 1000000000LL + t.tv_nsec;
}

static void read_links(const char* path) {
  FILE* file = fopen(path, "r");
  if (!file) fail(path);
  for (Host* h = hosts; h < hosts + host_count; ++h) {
    if (fscanf(file, "%lf %lf %lf %lf %lf", &h->rate, &h->delay, &h->jitter, &h->loss, &h->queue) != 5) fail(path);
  }
  fclose(file);
}

static void append(Queue* queue, Frame* frame, double due) {
  if (due > (double)queue->last) queue->last = (int64_t)due;
  frame->due = queue->last;
  frame->next = NULL;
  if (!queue->first) queue->end = &queue->first;
  *queue->end = frame;
  queue->end = &frame->next;
}

static Frame* take_due(Queue* queue, int64_t time) {
  Frame* frame = queue->first;
  if (!frame || frame->due > time) return NULL;
  queue->first = frame->next;
  return frame;
}

static int happens(double probability) {
  return probability > 0 && drand48() < probability;
}
static double way(const Host* host) {
  return host->delay + host->jitter * drand48();
}

// The loss takes single segments out of the frame, and what is between them goes on.
static void leave(Host* from, int to, const unsigned char* data, size_t bytes, int64_t time) {
  const Segments segments = segments_of(data, bytes);
  const double loss = 1 - (1 - from->loss) * (1 - hosts[to].loss), due = (double)time + way(from);
  for (size_t i = 0, first = 0; i <= segments.count; ++i) {
    if (i < segments.count && !happens(loss)) continue;
    if (i > first) {
      Frame* frame = copy_segments(data, &segments, first, i);
      frame->to = to;
      append(&from->leaving, frame, due);
    }
    first = i + 1;
  }
}

// The frame's turn on the link to its receiver; what does not fit into the queue is dropped.
static void arrive(Frame* frame) {
  Host* h = &hosts[frame->to];
  const Segments segments = segments_of(frame->data, frame->bytes);
  const double bytes = (double)segments.headers + (double)segments.payload / (double)segments.count;
  const double each = h->rate > 0 ? 8e9 * bytes / h->rate : 0;
  if (h->busy_until < frame->due) h->busy_until = frame->due;
  const double room = h->queue - (double)(h->busy_until - frame->due);
  size_t fitting = segments.count;
  if (each * (double)fitting > room) fitting = room > 0 ? (size_t)(room / each) : 0;
  if (fitting < segments.count) {
    Frame* rest = fitting > 0 ? copy_segments(frame->data, &segments, 0, fitting) : NULL;
    free(frame);
    if (!rest) return;
    frame = rest;
  }
  h->busy_until += (int64_t)(each * (double)fitting);
  append(&h->arriving, frame, (double)h->busy_until + way(h));
}

static void deliver(const Host* host, const unsigned char* data, size_t bytes) {
  if (write(host->tap, data, bytes) < 0) return;  // a host that does not take the frame has lost it
}

static void read_frames(int from, int64_t time) {
  static unsigned char data[kLongestFrame];
  for (int i = 0; i < kFramesAtOnce; ++i) {
    const ssize_t bytes = read(hosts[from].tap, data, sizeof data);
    if (bytes < kHeader + kEthernet) return;
    const unsigned char* receiver = data + kHeader;
    const int to_all = receiver[0] & 1;
    // As on real hosts, whose routers are near: questions for hardware addresses take no time, and are not lost.
    const int address_question = receiver[12] == 0x08 && receiver[13] == 0x06;
    for (int to = 0; to < host_count; ++to) {
      if (to == from || (!to_all && receiver[5] != to + 1)) continue;
      if (address_question) {
        deliver(&hosts[to], data, (size_t)bytes);
      } else {
        leave(&hosts[from], to, data, (size_t)bytes, time);
      }
    }
  }
}

// Moves all frames that are due, and returns when the next one is.
static int64_t move_frames(void) {
  const int64_t time = now();
  int64_t next = INT64_MAX;
  Frame* frame;
  for (Host* h = hosts; h < hosts + host_count; ++h) {
    while ((frame = take_due(&h->leaving, time))) arrive(frame);
    if (h->leaving.first && h->leaving.first->due < next) next = h->leaving.first->due;
  }
  for (Host* h = hosts; h < hosts + host_count; ++h) {
    while ((frame = take_due(&h->arriving, time))) {
      deliver(h, frame->data, frame->bytes);
      free(frame);
    }
    if (h->arriving.first && h->arriving.first->due < next) next = h->arriving.first->due;
  }
  return next;
}

static void run(const char* path, struct pollfd* polls) {
  sigset_t none;
  sigemptyset(&none);
  for (;;) {
    if (changed) {
      changed = 0;
      read_links(path);
    }
    const int64_t next = move_frames(), wait = next - now();
    const struct timespec timeout = {wait > 0 ? wait / 1000000000 : 0, wait > 0 ? wait % 1000000000 : 0};
    // Signals are let in only here, so that none is missed.
    if (ppoll(polls, (nfds_t)host_count, next == INT64_MAX ? NULL : &timeout, &none) < 0) continue;
    const int64_t time = now();
    for (int i = 0; i < host_count; ++i) {
      if (polls[i].revents & POLLERR) return;  // the host is gone
      if (polls[i].revents & POLLIN) read_frames(i, time);
    }
  }
}

int main(int argc, char** argv) {
  host_count = argc - 2;
  if (host_count < 1 || host_count > kMostHosts) {
    fprintf(stderr, "usage: switch FILE NAMESPACE…\n");
    return 2;
  }
  read_links(argv[1]);
  struct pollfd polls[kMostHosts];
  for (int i = 0; i < host_count; ++i) {
    hosts[i].tap = open_tap(argv[i + 2], i + 1);
    polls[i] = (struct pollfd){.fd = hosts[i].tap, .events = POLLIN};
  }
  sigset_t change;
  sigemptyset(&change);
  sigaddset(&change, SIGHUP);
  sigprocmask(SIG_BLOCK, &change, NULL);
  signal(SIGHUP, on_change);
  srand48(now());
  if (daemon(1, 0)) fail("daemon");
  // Frames must not wait for the programs whose network this is. Without the right to it they may.
  sched_setscheduler(0, SCHED_RR, &(struct sched_param){.sched_priority = 1});
  run(argv[1], polls);
}
