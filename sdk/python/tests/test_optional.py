"""Tests of optional packages. Each is skipped without its package, which fails .ci/python."""

import pytest

from reparto import Client, Fail, TaskFailed, Worker, testing


def test_pydantic_model_is_validated():
    pydantic = pytest.importorskip("pydantic")

    class Order(pydantic.BaseModel):
        count: pydantic.PositiveInt

    def first(orders: list[Order]) -> Order:
        return orders[0]

    assert testing.call(first, [Order(count=2)]) == Order(count=2)
    with pytest.raises(Fail, match="greater than 0"):
        testing.call(first, [{"count": 0}])


@pytest.mark.parametrize("method, verb", [("submit", "submit"), ("run", "enqueue")])
async def test_spans_connect_client_and_handler(balancer, method, verb):
    sdk = pytest.importorskip("opentelemetry.sdk.trace")
    spans = {}

    class Collector(sdk.SpanProcessor):
        def on_end(self, span):
            spans[span.name] = span

    provider = sdk.TracerProvider()
    provider.add_span_processor(Collector())
    worker = Worker(balancer.address, tracer_provider=provider)

    @worker.task("f")
    def refuse():
        provider.get_tracer("test").start_span("inner").end()
        raise Fail("secret", reason="REFUSED")

    async with worker, Client(balancer.address, tracer_provider=provider) as client:
        with pytest.raises(TaskFailed):
            await getattr(client, method)("f")
    process = spans["process f"]
    assert process.parent.span_id == spans[f"{verb} f"].context.span_id
    assert spans["inner"].parent.span_id == process.context.span_id
    assert process.status.description == "REFUSED" and "secret" not in process.to_json()
