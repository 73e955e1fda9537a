"""The ways to a balancer and to its blob store, which clients and workers share.

An `endpoint` opens `channels` for `unary` calls, or a `stream`. `status` converts their errors.
"""
