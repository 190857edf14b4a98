"""What the adapters for Hugging Face's Trainer and for Lightning are made of."""
