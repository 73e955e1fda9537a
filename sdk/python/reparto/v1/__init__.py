"""The messages of the contract, generated from proto/reparto/v1."""
