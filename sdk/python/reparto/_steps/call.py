"""One call of a handler: a try of a step, a sleep, a child, a wait, a receive or a checkpoint."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field

from ..v1 import worker_pb2 as pb
from . import branches
from .copies import Copy
from .records import Entry, Kind
from .tries import Try

#: The position of an outcome that no earlier pass has received.
NEW = sys.maxsize


@dataclass(eq=False, slots=True)
class Call:
    kind: Kind
    name: str
    #: Those that it claims. A step also gets those of the calls within its function.
    names: list[str]
    #: Set exactly for a step with a function.
    attempt: Try | None = None
    #: Once its failure is handled, only an operator repeats it.
    decision: bool = False
    #: Its key in the journal, once its names are claimed.
    key: str = ""
    branch: branches.Branch = field(default_factory=branches.current)
    #: The steps whose functions have made it, the innermost last.
    outer: Sequence[Call] = ()
    #: The sleep that is the timeout of its wait.
    limit: pb.Suspend | None = None
    #: Ends its present pause in that wait.
    woken: Future[None] | None = None
    #: As in `Entry`. The call then raises WaitTimeout.
    timeout: str = ""
    #: It has a saved outcome, so it keeps its names although it raises an error.
    final: bool = False

    # `Activity` keeps these.
    open: bool = True
    waits: int = 0  # its own, and those of the calls within it
    #: Its function has ended, so the waits that this has left behind no longer count for it.
    detached: bool = False
    #: A call within it was cut off, so what its function returns or raises is no outcome.
    unwound: bool = False
    #: Passes on a cancellation that its step has held back; any thread may call it.
    interrupt: Callable[[], object] | None = None

    # `Scope` keeps these.
    #: It is made on the loop of its scope's order. Threads have no order.
    ordered: bool = False
    #: Its entry from an earlier pass; None exactly if its position is NEW.
    past: Entry | None = None
    position: int = NEW
    #: The position of its forgotten failure, until that has a new outcome; otherwise NEW.
    vacancy: int = NEW
    #: It has done work in this pass.
    fresh: bool = False
    #: A sibling's failure has cancelled it, and its step was allowed to finish.
    shielded: bool = False
    #: What it has raised, and the entry of that. A call that was refused has no entry.
    error: BaseException | None = None
    entry: Entry | None = None
    copy: Copy | None = None
