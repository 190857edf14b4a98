/* Checkpoints in a folder that all ranks see. Each rank writes a file STEP.RANK. The file `latest` names a step only
 * when all ranks have written theirs, so a job may be killed at any moment. Every failure ends the job. */
#ifndef SURROGATE_CHECKPOINT_H
#define SURROGATE_CHECKPOINT_H

#include <stdio.h>

/* The step of the last whole checkpoint, or 0 if there is none. Makes the folder. Collective over MPI_COMM_WORLD. */
int checkpoint_latest(const char* folder);
/* Opens this rank's file of a step. `mode` is "rb" or "wb". */
FILE* checkpoint_open(const char* folder, int step, const char* mode);
void checkpoint_write(FILE* file, const void* data, size_t bytes);
void checkpoint_read(FILE* file, void* data, size_t bytes);
/* Reading returns the state's size, or 0 at the file's end. */
void checkpoint_write_state(FILE* file, const void* state, size_t bytes);
size_t checkpoint_read_state(FILE* file, void* state, size_t capacity);
/* Closes the file. All ranks call this, and only rank 0 waits for the others. That rank then makes `step` the latest,
 * and removes the checkpoint before. */
void checkpoint_commit(FILE* file, const char* folder, int step);
/* Replaces the file `name` of the folder as a whole: a reader finds the old bytes or the new ones. */
void checkpoint_publish(const char* folder, const char* name, const void* data, size_t bytes);

#endif
