"""What the adapters for several frameworks share: tensors of a model, means of gradients, and outer steps."""
