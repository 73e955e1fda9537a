"""Messages that only the SDK needs, and the code that is generated from them."""
