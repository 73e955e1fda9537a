"""Builds chains and joins from the option `after`."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from . import _after, _codecs, _keywords, _options
from ._after import After
from ._options import EnqueueOptions
from ._text import quote
from .v1 import task_pb2 as pb

if TYPE_CHECKING:
    from typing_extensions import Unpack


class Step:
    """A task in `Client.chain` or `Client.map_join`, with the arguments of `Client.enqueue`."""

    def __init__(
        self, function: str, payload: object = None, **options: Unpack[EnqueueOptions]
    ) -> None:
        if not isinstance(function, str):
            raise TypeError(f"invalid step {quote(function)}: give a function's name or Step(...)")
        _keywords.check(options, EnqueueOptions.__annotations__, ("payload",))
        self.function = function
        self.payload = payload
        self.options = options


#: Tasks with their payloads, each after its dependencies.
Graph = list[tuple[pb.EnqueueTask, _codecs.Content]]


def chain(given: Sequence[Step | str], id: str | None) -> Graph:
    if not given:
        raise ValueError("the chain has no step: give at least one")
    steps = [_step(step) for step in given]
    id = _last_id(steps[-1], id)
    graph: Graph = []
    for number, step in enumerate(steps, 1):
        own = id if number == len(steps) else step.options.get("id") or f"{id}.{number}"
        after = _after.normal(step.options.get("after"))
        if graph:
            if after != After():
                raise ValueError(f"step {number} has an after: leave it out, or use enqueue")
            after = After(graph[-1][0].task_id, pipe=step.payload is None)
        graph.append((_task(step, own, after), _codecs.encode(step.payload)))
    return graph


def map_join(each: Step | str, items: Iterable[object], join: Step | str, id: str | None) -> Graph:
    each, join = _step(each), _step(join)
    if isinstance(items, (str, bytes)):
        raise TypeError(f"invalid items {quote(items)}: give a list of payloads")
    if each.payload is not None or each.options.get("id"):
        raise ValueError("the step for each item has a payload or an id of its own: leave them out")
    id, after = _last_id(join, id), _after.normal(join.options.get("after"))
    first = _after.normal(each.options.get("after"))
    graph: Graph = []
    for number, item in enumerate(items, 1):
        if number + len(after.ids) > _after.MAX_DEPENDENCIES:
            raise ValueError(
                f"the join would wait for more than {_after.MAX_DEPENDENCIES} tasks: "
                "join groups of them, and then the groups"
            )
        graph.append((_task(each, f"{id}.{number}", first), _codecs.encode(item)))
    after = dataclasses.replace(after, ids=[*(task.task_id for task, _ in graph), *after.ids])
    return [*graph, (_task(join, id, after), _codecs.encode(join.payload))]


def _step(step: Step | str) -> Step:
    return step if isinstance(step, Step) else Step(step)


def _last_id(last: Step, id: str | None) -> str:
    own = last.options.get("id")
    if id and own and id != own:
        raise ValueError(f"the last step has the id {quote(own)}, not {quote(id)}: give only one")
    return id or own or _options.new_id()


def _task(step: Step, id: str, after: After) -> pb.EnqueueTask:
    options = step.options.copy()
    options["id"], options["after"] = id, after
    return _options.enqueue_task(step.function, options)
