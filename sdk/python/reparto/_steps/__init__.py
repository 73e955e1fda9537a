"""Steps, sleeps, children and signals; see STEPS and JOURNAL in worker.proto.

`calls` has the methods of a handler's context. They are coroutines of a `run`, which knows what the
task has saved; `blocking` lets a plain def call them. Each makes a `call`, which the `course` takes
through these parts:

- `names` checks its name, and `activity` decides when the handler unwinds;
- its `scope` puts its outcome into the `journal`, or replays that in the recorded `order`;
- a new wait returns in its turn of the `contest`, which learns from `polls` what has ended first;
- `failures` notes what follows an error. A replay makes `copies` from stored `descriptions`.

When the handler has returned, `ending` applies the rules of `forgetting`, which select the steps
that a retry repeats. docs/guides/workflows.md states these rules.
"""
