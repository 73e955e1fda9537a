"""OpenTelemetry spans, with the names and attributes of the Go SDK."""

import contextlib
from typing import Any, ContextManager, Iterator, Mapping, Protocol

from ._client.options import TaskOptions
from ._errors import Snooze, Suspended
from ._raised import attribute, text_of


class _Attempt(Protocol):
    """What a span says about a handler's `Context`."""

    @property
    def task_id(self) -> str:
        ...

    @property
    def function(self) -> str:
        ...

    @property
    def attempt(self) -> int:
        ...

    @property
    def metadata(self) -> dict[str, str]:
        ...


class Tracing:
    """Makes spans. OpenTelemetry is imported only if a program asks for them."""

    def __init__(self, provider: Any, scope: str) -> None:
        from opentelemetry import context, trace
        from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

        self._api = trace
        self._root = context.Context()
        self._w3c = TraceContextTextMapPropagator()
        self._tracer = provider.get_tracer(scope)

    @contextlib.contextmanager
    def send(self, verb: str, function: str, options: TaskOptions) -> Iterator[None]:
        """Trace a submit or an enqueue, and add the span to the metadata in `options`."""
        kind = self._api.SpanKind.CLIENT if verb == "submit" else self._api.SpanKind.PRODUCER
        with self._span(verb, function, {"messaging.operation.type": "send"}, kind=kind):
            self.inject(options)
            yield

    def inject(self, options: TaskOptions) -> None:
        """Add the current span to the metadata in `options`."""
        options["metadata"] = carrier = dict(options.get("metadata") or {})
        self._w3c.inject(carrier)

    def traceparent(self) -> str:
        """Return that of the current span; empty if there is none."""
        carrier: dict[str, str] = {}
        self._w3c.inject(carrier)
        return carrier.get("traceparent", "")

    def step(self, name: str) -> ContextManager[None]:
        """Trace the function of a step. Names may have numbers, so the span's name omits it."""
        return self._named_span("step", {"reparto.step": name})

    def process(self, ctx: _Attempt, worker_id: str) -> ContextManager[None]:
        """Trace a handler, as a child of the span in the task's metadata."""
        attributes = {
            "messaging.operation.type": "process",
            "messaging.message.id": ctx.task_id,
            "reparto.attempt": ctx.attempt,
            "reparto.worker_id": worker_id,
        }
        parent = self._w3c.extract(ctx.metadata, self._root)
        kind = self._api.SpanKind.CONSUMER
        return self._span("process", ctx.function, attributes, kind=kind, context=parent)

    def _span(
        self, verb: str, function: str, attributes: Mapping[str, Any], **options: object
    ) -> ContextManager[None]:
        common = {"messaging.system": "reparto", "messaging.destination.name": function}
        return self._named_span(f"{verb} {function}", {**common, **attributes}, **options)

    @contextlib.contextmanager
    def _named_span(
        self, name: str, attributes: Mapping[str, Any], **options: object
    ) -> Iterator[None]:
        with self._tracer.start_as_current_span(
            name,
            attributes=attributes,
            record_exception=False,  # its text may quote the payload
            set_status_on_exception=False,
            **options,
        ) as span:
            try:
                yield
            except (Snooze, Suspended):
                raise
            except BaseException as error:
                reason = text_of(attribute(error, "reason") or type(error).__name__)
                span.set_attribute("error.type", reason)
                span.set_status(self._api.Status(self._api.StatusCode.ERROR, reason))
                raise
