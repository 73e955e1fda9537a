"""The worker: from its registration to the call of a handler.

`worker` is the public class. Its `runner` opens one `session` after another, whose assignments go
to the `pool`. There an `executor` calls the `handler` with its `context`; `output` and `answers`
go back. Steps are in `reparto._steps`, and child processes in `reparto._processes`.
"""
