"""Finds ranks that have different models, or that make different calls."""
