#!/bin/bash
#SBATCH --job-name=surrogate
#SBATCH --nodes=4
#SBATCH --ntasks-per-node=8
#SBATCH --time=00:10:00
#SBATCH --output=surrogate.log
#SBATCH --open-mode=append

export GOSSAMER_TIMEOUT=300 # seconds that a trainer waits for another, for example while the file system is slow
srun --mpi=pmix ./surrogate cluster-run 2000
