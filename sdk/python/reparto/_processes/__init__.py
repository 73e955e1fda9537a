"""Runs handlers in child processes, one task in each at a time.

The parent keeps the stream to the balancer, and with it the answers and the output. `pool` gives
each assignment to a `process`, through a `pipe`. There `child` runs it as a worker without
processes would: it fetches the payload, calls middleware and handler, and uploads the result.
"""
