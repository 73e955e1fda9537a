"""There are no models. Django sends pre_migrate, which installs the outbox, only if this exists."""
