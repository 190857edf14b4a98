#pragma once

// Makes the device eth0 in a network namespace that `ip netns` has named. Returns a file that has a frame for each read
// and write, and never blocks. The host's hardware address ends with `number`.
int open_tap(const char* namespace_name, int number);
