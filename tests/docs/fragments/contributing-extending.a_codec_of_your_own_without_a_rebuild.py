"""The codec halves the bytes."""

EXAMPLE
assert 1.9 < gossamer.compare_codecs(numpy.random.randn(256, 256).astype("f4"), "halves")[0].ratio < 2
