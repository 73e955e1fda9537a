"""The clients: their calls, options and results.

`client` and `sync` are the public classes. Their `calls` and `queries` turn `options` into
messages, and give these to a `connection`: it has `submit` for tasks that a caller waits for,
`enqueue` for stored ones, and `waits` for their outcomes.
"""
