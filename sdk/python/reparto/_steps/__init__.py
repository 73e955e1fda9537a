"""Steps, sleeps, children and signals; see STEPS and JOURNAL in worker.proto.

`calls` has the methods of a handler's context. They are coroutines of a `run`, which knows what the
task has saved; `blocking` lets a plain def call them. `activity` decides when the handler unwinds.
`values` encodes what steps return, and `saves` keeps requests until the balancer has answered.
`waits` asks whether waits are over, and the `inbox` takes signals. Each call of a step's function
is one of its `tries`, and `retries` decides on the next. `pages` completes large messages.

`course` makes each pass of a handler decide as the earlier ones did. A `scope` puts the outcomes of
calls into the `journal`, and replays them in their `order`, with `copies` of their errors. When an
attempt fails, `forgetting` selects those of its `failures` whose steps run again. After a retry
from a name, `revision` selects the entries that no longer hold.
"""
