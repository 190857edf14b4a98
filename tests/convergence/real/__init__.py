"""Trainings of models from other projects, by two processes and the lines of the guide."""
