"""Notices steps that run side by side, or one inside another, for the plan of a retry."""

import weakref

from . import branches


class Overlap:
    """That of one attempt. Any thread may use it.

    A step that fails without awaiting anything ends before its sibling in a `gather` begins. So
    steps also count as side by side if different tasks or threads run them.
    """

    def __init__(self) -> None:
        self.seen = False
        self._last: weakref.ref[branches.Branch] | None = None

    def begin_step(self, running: int) -> None:
        """Call it before a step's function. `running` counts the steps that run, with this one."""
        branch = branches.current()
        is_other_branch = self._last is not None and self._last() is not branch
        if running > 1 or is_other_branch:
            self.seen = True
        self._last = weakref.ref(branch)
