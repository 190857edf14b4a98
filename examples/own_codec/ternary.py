"""A codec of one's own, with two bits for a value. Importing this file registers the codec `ternary`."""

import numpy

import gossamer

BLOCK = 64


def encode(values: numpy.ndarray, chunk: gossamer.Chunk) -> bytes:
    """The larger values of a block become their mean size with their signs, and the other values become 0."""
    blocks = numpy.pad(values, (0, -chunk.count % BLOCK)).reshape(-1, BLOCK)
    sizes = abs(blocks)
    is_large = sizes >= 0.7 * sizes.mean(axis=1, keepdims=True)
    scales = (sizes * is_large).sum(axis=1) / is_large.sum(axis=1)
    return scales.astype("float32").tobytes() + numpy.packbits([is_large, blocks < 0]).tobytes()


def decode(payload: bytes, chunk: gossamer.Chunk) -> numpy.ndarray:
    blocks = -(-chunk.count // BLOCK)
    scales = numpy.frombuffer(payload, "float32", blocks)
    bits = numpy.unpackbits(numpy.frombuffer(payload, "uint8", offset=scales.nbytes))
    is_large, is_negative = bits.reshape(2, blocks, BLOCK)
    values = numpy.where(is_negative, -scales[:, None], scales[:, None]) * is_large
    return values.reshape(-1)[: chunk.count]


gossamer.register_codec("ternary", encode, decode, version="1", bits=2.5)
