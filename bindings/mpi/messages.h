/* The program's MPI as the carrier of Gossamer's messages, for transport=mpi. */
#ifndef GOSSAMER_PMPI_MESSAGES_H
#define GOSSAMER_PMPI_MESSAGES_H

#include <gossamer/gossamer.h>

#include "symbols.h"

/* Like goss_mpi_messages. */
goss_messages messages_of(MPI_Comm* comm);

#endif
