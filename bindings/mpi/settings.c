#include "settings.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "say.h"
#include "symbols.h"

Settings settings;
const char* objection_to_settings;
int rank_of_world;

static void say_once(const char* words) {
  if (rank_of_world == 0) say("gossamer: %s\n", words);
}

static void copy_variable(char* to, size_t capacity, const char* name) {
  const char* value = getenv(name);
  snprintf(to, capacity, "%s", value == NULL ? "" : value);
}

int is_lossy(void) {
  return settings.codec[0] != '\0' && strncmp(settings.codec, "identity", 8) != 0;
}

void read_settings(void) {
  const char* smallest = getenv("GOSSAMER_PMPI_MIN");
  char* end = NULL;
  PMPI(Comm_rank)(MPI_COMM_WORLD, &rank_of_world);
  settings.min_bytes = smallest == NULL ? 0 : strtoul(smallest, &end, 10);
  if (smallest != NULL && settings.min_bytes == 0) settings.min_bytes = 1;
  if (end != NULL && (end == smallest || *end != '\0')) {
    say_once("GOSSAMER_PMPI_MIN is no number of bytes: all sums are left to MPI");
    settings.min_bytes = SIZE_MAX;
    objection_to_settings = "GOSSAMER_PMPI_MIN is no number";
  }
  copy_variable(settings.caller, sizeof settings.caller, "GOSSAMER_PMPI_CALLER");
  copy_variable(settings.codec, sizeof settings.codec, "GOSSAMER_CODEC");
  if (is_lossy() && settings.caller[0] == '\0') {
    say_once("GOSSAMER_CODEC would change sums of the whole program: set GOSSAMER_PMPI_CALLER to a part of the name of the "
        "library or program whose sums may be compressed. Until then all sums are left to MPI");
    settings.min_bytes = SIZE_MAX;
    objection_to_settings = "GOSSAMER_CODEC is set without GOSSAMER_PMPI_CALLER";
  }
}
