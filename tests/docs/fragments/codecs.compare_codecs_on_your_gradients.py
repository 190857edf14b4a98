"""The table has the codecs in the order of their bytes."""

EXAMPLE
assert [row.codec for row in table] == ["bf16", "int8", "topk:ratio=0.01"]
