"""Compares codecs on a program's own gradients."""
