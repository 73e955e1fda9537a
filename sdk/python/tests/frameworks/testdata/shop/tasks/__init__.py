import asyncio
import os
import uuid
from pathlib import Path

from asgiref.sync import sync_to_async
from django.db import connection, transaction
from django.dispatch import receiver
from django.tasks import signals, task

import reparto
import reparto.django


class SoldOut(Exception):
    class Forever(Exception):
        pass


@receiver([signals.task_enqueued, signals.task_started, signals.task_finished])
def note(sender, task_result, **kwargs):
    assert sender is type(task_result.task.get_backend())
    with Path(f"{task_result.id}.signals").open("a") as file:
        print(task_result.status, file=file)


@task
def echo(*args, **kwargs):
    return args, kwargs


@task
def fail(own):
    raise SoldOut("no stock") if own else KeyError("id")


@task
def discontinued():
    raise SoldOut.Forever


@task
def not_json():
    return {1}


@task(takes_context=True)
async def about(context):
    result = context.task_result
    assert result.enqueued_at <= result.started_at <= result.last_attempted_at
    return result.id, result.status, context.attempt, result.task.priority, result.task.queue_name


@reparto.django.task(takes_context=True, retry_on=SoldOut, max_attempts=3)
def flaky(context, failures):
    if context.attempt <= failures:
        raise SoldOut(context.attempt)
    return len(context.task_result.errors)


@task
def outcomes():
    return [each.state.name for each in reparto.current_context().inputs]


@task
async def hang():
    await reparto.current_context().emit("begun")
    await asyncio.Future()


@task
def query(sql):
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetchone()[0]


@task
async def aquery(sql):
    return await sync_to_async(query.call)(sql)


@reparto.django.task(takes_context=True, retry_on=SoldOut)
def lose_connection(context):
    if context.attempt == 1:
        query.call("SELECT pg_terminate_backend(pg_backend_pid())")
    return query.call("SELECT 1")


@task
def leave_transaction():
    transaction.atomic().__enter__()


@reparto.django.task(takes_context=True, retry_on=reparto.ProcessDied)
def crash_once(context):
    if context.attempt == 1:
        os._exit(3)


@task
def run():
    ctx = reparto.current_context()
    first = ctx.step("first", lambda: ctx.attempt)
    return ctx.call("rest", arun.child(first))


@task
async def saga():
    ctx = reparto.current_context()
    try:
        await ctx.step("charge", lambda: 1 / (ctx.attempt - 1))
    except ZeroDivisionError:
        await ctx.step("release", int)
        await ctx.sleep_durably("nap", "300ms")
        return ["released", ctx.attempt > 1]
    return ["shipped"]


@task
def countdown(left, argument="left"):
    if left:
        reparto.current_context().begin_again({"kwargs": {argument: left - 1}})
    return "lift-off"


@task
def unsteady():
    reparto.current_context().step(str(uuid.uuid4()), int)


@task
async def arun(first):
    ctx = reparto.current_context()
    children = await ctx.start_all("echo", [echo.child(first), echo.child(name="12")])
    results, _ = await asyncio.gather(ctx.wait_all(children), ctx.sleep_durably("nap", "1ms"))
    return results
