"""Trainings of many ranks in one process, for compare_ranks.py and the simulations."""
