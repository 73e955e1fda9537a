import pytest
from conftest import echo, refuse

from reparto import Worker, WorkerError
from reparto.v1.worker_pb2 import WorkRequest


@pytest.mark.parametrize("prefetch", [0, 1])
async def test_worker_says_whether_it_prefetches(fake, prefetch):
    seen = []

    def work(requests, context):
        seen.append(WorkRequest.FromString(next(requests)).register)
        yield refuse(context, "PERMISSION_DENIED", "MAY_NOT_WORK")

    worker = Worker(fake(Work=work), slots=2, prefetch=prefetch)
    worker.task("echo")(echo)
    with pytest.raises(WorkerError):
        await worker.serve()
    assert (seen[0].slots, seen[0].no_prefetch) == (2 + prefetch, prefetch == 0)
