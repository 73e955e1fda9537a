"""The programs that compare.py measures. Usage: contenders.py NAME ADDRESS IN_FLIGHT

For each line on its input, a program prints its finished tasks, the time and its CPU time.
"""

import asyncio
import itertools
import sys
import threading
import time

import grpc

import reparto
from reparto.v1 import task_pb2, worker_pb2

PAYLOAD = b"1,2,3,4,5"

done = 0


def stream(channel, method, request, response):
    path = f"/reparto.v1.{method}"
    return channel.stream_stream(path, request.SerializeToString, response.FromString)()


async def bare_client(address, in_flight):
    """Send a new task for each outcome. No coroutine waits for a task."""
    global done
    request, response = task_pb2.SubmitStreamRequest, task_pb2.SubmitStreamResponse
    async with grpc.aio.insecure_channel(address) as channel:
        call = stream(channel, "TaskService/SubmitStream", request, response)
        await call.read()
        numbers, free = itertools.count(1), in_flight
        while True:
            while free:
                frame = request()
                add = frame.tasks.add
                for number in itertools.islice(numbers, min(free, 256)):
                    add(number=number, function="echo", payload=PAYLOAD)
                free -= len(frame.tasks)
                await call.write(frame)
            for outcome in (await call.read()).outcomes:
                assert outcome.result == PAYLOAD
                free += 1
            done += free


async def sdk_client(address, in_flight):
    async def submit():
        global done
        while True:
            result = await client.submit("echo", PAYLOAD)
            assert result == PAYLOAD
            done += 1

    async with reparto.Client(address) as client:
        await asyncio.gather(*(submit() for _ in range(in_flight)))


async def bare_worker(address, in_flight):
    """Answer each frame with its payloads. There is no handler, and nothing is kept."""
    global done
    request, response = worker_pb2.WorkRequest, worker_pb2.WorkResponse
    async with grpc.aio.insecure_channel(address) as channel:
        call = stream(channel, "WorkerService/Work", request, response)
        await call.write(request(register={"functions": ["echo"], "slots": in_flight}))
        while True:
            if tasks := (await call.read()).assign_tasks:
                frame = request()
                add = frame.task_results.add
                for t in tasks:
                    add(task_id=t.task_id, attempt=t.attempt, token=t.token, result=t.payload)
                await call.write(frame)
                done += len(tasks)


async def bare_suspending_worker(address, in_flight):
    """Like bare_worker, with an asyncio task for each task that suspends once."""
    global done
    request, response = worker_pb2.WorkRequest, worker_pb2.WorkResponse

    async def echo(t, add):
        await asyncio.sleep(0)
        add(task_id=t.task_id, attempt=t.attempt, token=t.token, result=t.payload)

    async with grpc.aio.insecure_channel(address) as channel:
        call = stream(channel, "WorkerService/Work", request, response)
        await call.write(request(register={"functions": ["echo"], "slots": in_flight}))
        while True:
            if tasks := (await call.read()).assign_tasks:
                frame = request()
                add = frame.task_results.add
                await [asyncio.Task(echo(t, add)) for t in tasks][-1]  # they end in order
                await call.write(frame)
                done += len(tasks)


async def sdk_worker(address, in_flight):
    worker = reparto.Worker(address, slots=in_flight)

    @worker.task("echo")
    async def echo(ctx: reparto.Context, payload: bytes) -> bytes:
        global done
        done += 1
        return payload

    await worker.serve()


async def sdk_suspending_worker(address, in_flight):
    worker = reparto.Worker(address, slots=in_flight)

    @worker.task("echo")
    async def echo(ctx: reparto.Context, payload: bytes) -> bytes:
        global done
        await asyncio.sleep(0)
        done += 1
        return payload

    await worker.serve()


async def sdk_thread_worker(address, in_flight):
    worker = reparto.Worker(address, slots=in_flight)

    @worker.task("echo", threads=8)
    def echo(ctx: reparto.Context, payload: bytes) -> bytes:
        global done
        done += 1
        return payload

    await worker.serve()


def report():
    for _ in sys.stdin:
        print(done, time.perf_counter(), time.process_time(), flush=True)


if __name__ == "__main__":
    name, address, in_flight = sys.argv[1:]
    threading.Thread(target=report, daemon=True).start()
    if coroutine := globals()[name](address, int(in_flight)):
        asyncio.run(coroutine)
