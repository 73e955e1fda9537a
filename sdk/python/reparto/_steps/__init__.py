"""Steps, sleeps and children; see STEPS in worker.proto.

`calls` has the methods of a handler's context. They are coroutines of a `run`, which knows what the
task has saved; `blocking` lets a plain def call them. `activity` decides when the handler unwinds.
`values` encodes what steps return, and `saves` keeps requests until the balancer has answered.
"""
