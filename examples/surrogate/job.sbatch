#!/bin/bash
#SBATCH --job-name=surrogate
#SBATCH --nodes=4
#SBATCH --ntasks-per-node=8
#SBATCH --time=00:10:00
#SBATCH --output=surrogate.log
#SBATCH --open-mode=append

srun --mpi=pmix ./surrogate cluster-run 2000
