"""Detects workflow steps that run in parallel or nested.

The worker reports this to the balancer. When a user asks which steps a retry would repeat, the
balancer can then warn that its answer may be incomplete.
"""

import weakref

from . import branches


class Overlap:
    """Records whether any steps of one attempt have run in parallel or nested.

    Steps that run in different asyncio tasks or threads always count as parallel. Counting the
    running steps would miss some cases: in `gather(a, b)`, step a may fail before its first
    `await`, and so end before b begins. Any thread may use an Overlap.
    """

    def __init__(self) -> None:
        self.seen = False
        self._last: weakref.ref[branches.Branch] | None = None

    def begin_step(self, running: int) -> None:
        """Record that a step is about to run. `running` counts the running steps, including it."""
        branch = branches.current()
        is_other_branch = self._last is not None and self._last() is not branch
        if running > 1 or is_other_branch:
            self.seen = True
        self._last = weakref.ref(branch)
