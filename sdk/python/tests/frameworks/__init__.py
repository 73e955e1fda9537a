"""The tests that need Django, Sentry, SQLAlchemy or PostgreSQL. .ci/frameworks runs them."""
