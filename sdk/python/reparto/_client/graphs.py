"""Builds chains and joins from the option `after`."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Generic, TypeAlias, TypeVar, Union, overload

from .. import _codecs, _keywords
from .._function import (
    AnyFunction,
    Async,
    AsyncWithoutPayload,
    C,
    Plain,
    PlainWithoutPayload,
    target_of,
)
from .._text import quote
from ..v1 import task_pb2 as pb
from . import after as _after
from . import mistakes as _mistakes
from . import options as _options
from .after import After
from .options import EnqueueOptions

if TYPE_CHECKING:
    from typing_extensions import Unpack

P = TypeVar("P")
R = TypeVar("R")
R_co = TypeVar("R_co", covariant=True)


class Step(Generic[R_co]):
    """A task with the arguments of `Client.enqueue`: for graphs, `enqueue_many` and schedules."""

    @overload
    def __init__(
        self, function: Async[P, R_co], payload: P, **options: Unpack[EnqueueOptions]
    ) -> None:
        ...

    @overload
    def __init__(
        self, function: Plain[P, R_co], payload: P, **options: Unpack[EnqueueOptions]
    ) -> None:
        ...

    @overload
    def __init__(self, function: Async[Any, R_co], **options: Unpack[EnqueueOptions]) -> None:
        ...

    @overload
    def __init__(
        self, function: AsyncWithoutPayload[R_co, C], **options: Unpack[EnqueueOptions]
    ) -> None:
        ...

    @overload
    def __init__(self, function: Plain[Any, R_co], **options: Unpack[EnqueueOptions]) -> None:
        ...

    @overload
    def __init__(
        self, function: PlainWithoutPayload[R_co, C], **options: Unpack[EnqueueOptions]
    ) -> None:
        ...

    @overload
    def __init__(
        self: Step[bytes], function: str, payload: object = None, **options: Unpack[EnqueueOptions]
    ) -> None:
        ...

    def __init__(
        self, function: AnyFunction, payload: object = None, **options: Unpack[EnqueueOptions]
    ) -> None:
        self._target = target_of(function)
        _keywords.check(options, EnqueueOptions.__annotations__, ("payload",))
        given = {name for name, value in options.items() if value is not None}
        self._target.complete(options)
        self._implied = {name: value for name, value in options.items() if name not in given}
        self.function = self._target.name
        self.payload = payload
        self.options = options
        self._before: Step[Any] | None = None

    @overload
    def then(self, function: Async[R_co, R], **options: Unpack[EnqueueOptions]) -> Step[R]:
        ...

    @overload
    def then(self, function: Plain[R_co, R], **options: Unpack[EnqueueOptions]) -> Step[R]:
        ...

    @overload
    def then(self, function: str, **options: Unpack[EnqueueOptions]) -> Step[bytes]:
        ...

    def then(self, function: Any, **options: Unpack[EnqueueOptions]) -> Step[Any]:
        """Return these steps and one whose payload is the last result, for `Client.chain`."""
        step: Step[Any] = Step(function, None, **options)
        step._before = self
        return step

    def _options_with(self, others: Mapping[str, Any]) -> dict[str, Any]:
        """Return the options, overridden by `others`. Defaults that depend on these follow them."""
        implied = self._implied
        options = {name: v for name, v in self.options.items() if v is not implied.get(name)}
        options.update((name, value) for name, value in others.items() if value is not None)
        self._target.complete(options)
        return options

    def _with_content(self, task: pb.EnqueueTask) -> tuple[pb.EnqueueTask, _codecs.Content]:
        return task, b"" if self.payload is None else self._target.encode_for(task, self.payload)


AnyStep: TypeAlias = Union[Step[Any], AnyFunction]

#: Tasks with their payloads, each after its dependencies.
Graph = list[tuple[pb.EnqueueTask, _codecs.Content]]


def chain(given: Sequence[AnyStep], id: str | None) -> Graph:
    if not given:
        raise ValueError("the chain has no step: give at least one")
    steps = [step for each in given for step in _unchained(step_of(each))]
    id = _last_id(steps[-1], id)
    graph: Graph = []
    for number, step in enumerate(steps, 1):
        own = id if number == len(steps) else step.options.get("id") or f"{id}.{number}"
        after = _after.normal(step.options.get("after"))
        if graph:
            if after != After():
                raise ValueError(f"step {number} has an after: leave it out, or use enqueue")
            after = After(graph[-1][0].task_id, pipe=step.payload is None)
        graph.append(step._with_content(_task(step, own, after)))
    return graph


def map_join(each: AnyStep, items: Iterable[object], join: AnyStep, id: str | None) -> Graph:
    each, join = single(each), single(join)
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
        task = _task(each, f"{id}.{number}", first)
        graph.append((task, each._target.encode_for(task, item)))
    after = dataclasses.replace(after, ids=[*(task.task_id for task, _ in graph), *after.ids])
    return [*graph, join._with_content(_task(join, id, after))]


def step_of(step: Any) -> Step[Any]:
    return step if isinstance(step, Step) else Step(step)


def single(given: AnyStep) -> Step[Any]:
    if (step := step_of(given))._before:
        raise ValueError(f"the step {quote(step.function)} comes from then: pass it to chain")
    return step


def task_of(step: Step[Any]) -> tuple[pb.EnqueueTask, _codecs.Content]:
    task = _options.enqueue_task(step.function, step.options)
    _mistakes.check_pipe(step._target, task)
    return step._with_content(task)


def _unchained(last: Step[Any]) -> list[Step[Any]]:
    steps = [last]
    while before := steps[-1]._before:
        steps.append(before)
    return steps[::-1]


def _last_id(last: Step[Any], id: str | None) -> str:
    own = last.options.get("id")
    if id and own and id != own:
        raise ValueError(f"the last step has the id {quote(own)}, not {quote(id)}: give only one")
    return id or own or _options.new_id()


def _task(step: Step[Any], id: str, after: After) -> pb.EnqueueTask:
    options = step.options.copy()
    options["id"], options["after"] = id, after
    task = _options.enqueue_task(step.function, options)
    _mistakes.check_pipe(step._target, task)
    return task
