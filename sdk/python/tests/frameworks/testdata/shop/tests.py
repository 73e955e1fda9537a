"""Interface passes with Django's ImmediateBackend too; Additions with both of Reparto's."""

import json
import time
from datetime import timedelta
from pathlib import Path

from django.db import connection, transaction
from django.tasks import default_task_backend as backend
from django.tasks import exceptions, task
from django.test import SimpleTestCase, TestCase
from django.utils import timezone

import reparto

from . import elsewhere, tasks
from .tasks import echo, mail


def finished(result):
    while not result.is_finished:
        getattr(backend, "drain", lambda: time.sleep(0.01))()
        result.refresh()
    return result


def signals(result):
    return sorted(Path(f"{result.id}.signals").read_text().split())


class Interface(SimpleTestCase):
    def test_success(self):
        result = finished(echo.enqueue((1, b"a"), 2**70, key={"ñ": None}))
        assert result.return_value == [[[1, "a"], 2**70], {"key": {"ñ": None}}]
        assert [result.args, result.kwargs] == result.return_value
        assert (result.status, result.attempts, result.errors) == ("SUCCESSFUL", 1, [])
        assert (result.task, result.backend) == (echo, "default")
        assert result.enqueued_at <= result.started_at <= result.finished_at <= timezone.now()
        assert signals(result) == ["READY", "RUNNING", "SUCCESSFUL"]

    def test_failure(self):
        for own, kind in (True, tasks.SoldOut), (False, KeyError):
            [error] = (result := finished(tasks.fail.enqueue(own))).errors
            assert error.exception_class is kind and "in fail\n" in error.traceback
            assert signals(result) == ["FAILED", "READY", "RUNNING"]
            self.assertRaisesMessage(ValueError, "Task failed", getattr, result, "return_value")

    def test_only_json(self):
        self.assertRaises(TypeError, echo.enqueue, timezone.now())
        assert finished(tasks.not_json.enqueue()).errors[0].exception_class is TypeError

    def test_context_and_using(self):
        result = finished(tasks.about.using(priority=-7, queue_name="mail").enqueue())
        assert result.return_value == [result.id, "RUNNING", 1, -7, "mail"]
        self.assertRaises(exceptions.InvalidTask, echo.using, queue_name="other")

    def test_task_in_any_module(self):
        assert finished(elsewhere.größe.enqueue()).return_value == "found"
        assert finished(mail.send.enqueue()).return_value == "sent"


class Additions(SimpleTestCase):
    async def test_deferred_task_is_read_as_it_was_enqueued(self):
        later = echo.using(run_after=timezone.now() + timedelta(days=30), priority=9)
        result = await echo.aget_result((await later.aenqueue(1)).id)
        await result.arefresh()
        assert (result.task, result.args, signals(result)) == (later, [1], ["READY"])
        assert abs(result.info().run_at.timestamp() - later.run_after.timestamp()) < 0.01
        result.cancel()
        assert result.status == "FAILED" and result.errors[0].exception_class is reparto.NoVerdict

    def test_task_begins_again_only_with_arguments_that_fit(self):
        result = tasks.countdown.enqueue(2)
        assert (result.wait(), result.errors, result.info().begun_again) == ("lift-off", [], 2)
        misspelt = tasks.countdown.enqueue(2, "lft")
        self.assertRaisesMessage(reparto.TaskFailed, "STEP_VALUE_INVALID", misspelt.wait)

    def test_result_equals_the_one_that_is_read(self):
        later = timezone.now() + timedelta(days=1)
        for options in {}, {"key": "acme"}, {"id": "chosen"}:
            before = timezone.now()
            result = echo.using(run_after=later, **options).enqueue((1, 2))
            assert (
                result == echo.get_result(result.id) != echo.using(run_after=later).enqueue((1, 2))
            )
            assert "id" in options or before <= result.enqueued_at <= timezone.now()

    def test_steps_and_children(self):
        assert (result := tasks.run.enqueue()).wait() == [[[1], {}], [[], {"name": "12"}]]
        assert not result.errors and {*signals(result)} == {"READY", "RUNNING", "SUCCESSFUL"}
        [child] = backend.client.list(parent_id=result.id)
        assert tasks.arun.get_result(child.id).args == [1]

    def test_caught_failure_stays_after_a_wait(self):
        assert (result := tasks.saga.enqueue()).wait() == ["released", True]
        assert not result.errors and signals(result).count("SUCCESSFUL") == 1

    def test_manual_task(self):
        yes, no = (echo.using(manual=True).enqueue() for _ in range(2))
        dependent = echo.enqueue(yes)
        yes.answer("yes")
        no.answer(fail="REJECTED")
        assert (dependent.wait(), no.status) == ([["yes"], {}], "FAILED")

    def test_other_ids(self):
        for id in "unknown", "", "a b\0", "x" * 999, 7, backend.client.enqueue("sum", [1]):
            self.assertRaises(exceptions.TaskResultDoesNotExist, backend.get_result, id)
        self.assertRaises(exceptions.TaskResultMismatch, mail.send.get_result, echo.enqueue().id)

    def test_task_that_no_worker_could_import_is_refused(self):
        self.assertRaises(exceptions.InvalidTask, task(signals).enqueue, 1)

    def test_other_clients(self):
        run = backend.client.run
        assert json.loads(run("shop.tasks.echo", {"args": [1]})) == [[1], {}]
        for payload in [1], {"a": 1}, {"args": 1}, {"args": [], "results": [["args", 0]]}, b"\xff":
            with self.assertRaisesMessage(reparto.TaskFailed, "INVALID_PAYLOAD"):
                run("shop.tasks.echo", payload)
        with self.assertRaisesMessage(reparto.TaskFailed, "UNKNOWN_FUNCTION"):
            run("django.default", metadata={"django-task": "os.getpid"}, max_attempts=1)

    def test_class_within_a_class(self):
        [error] = finished(tasks.discontinued.enqueue()).errors
        assert error.exception_class is tasks.SoldOut.Forever

    def test_retries(self):
        assert tasks.flaky.enqueue(2).wait() == 2
        result = tasks.flaky.using(queue_name="mail").enqueue(3)
        self.assertRaises(reparto.TaskFailed, result.wait)
        assert [error.exception_class for error in result.errors] == [tasks.SoldOut] * 3
        assert signals(result) == ["FAILED", "READY", "RUNNING", "RUNNING", "RUNNING"]

    def test_results_as_arguments(self):
        sent, failed = mail.send.enqueue(), tasks.fail.enqueue(True)
        value = echo.enqueue([sent, sent.id], by={7: sent}).wait()
        assert value == [[["sent", sent.id]], {"by": {"7": "sent"}}]
        self.assertRaisesMessage(reparto.NoVerdict, "DEPENDENCY_FAILED", echo.enqueue(failed).wait)
        always = tasks.outcomes.using(after=reparto.After([sent, failed], always=True))
        assert always.enqueue().wait() == ["SUCCEEDED", "FAILED"]

    def test_options(self):
        once = echo.using(id="once", key="acme")
        assert once.enqueue().id == once.enqueue().id == "once"
        assert (once.enqueue().info().key, once.enqueue().info().max_attempts) == ("acme", 15)
        results = [echo.using(priority=p).enqueue() for p in (100, 50, 49, 1, 0, -1, -49, -50)]
        assert [each.info().priority for each in results] == [1, 1, 2, 2, 3, 4, 4, 5]
        self.assertRaisesMessage(TypeError, "did you mean 'key'", echo.using, kye="acme")


class WithWorker(SimpleTestCase):
    def test_cancel_interrupts_an_async_task(self):
        next((result := tasks.hang.enqueue()).output())
        assert backend.get_result(result.id).status == "RUNNING"
        result.cancel()
        assert mail.send.enqueue().wait() == "sent"  # in the only slot

    def test_failure_is_kept_for_a_week(self):
        info = finished(tasks.fail.enqueue(True)).info()
        assert info.forget_at - info.finished_at == timedelta(days=7)

    def test_broken_connection_costs_one_attempt(self):
        assert (result := tasks.lose_connection.enqueue()).wait() == 1
        assert result.errors[0].exception_class_path == "django.db.utils.OperationalError"
        tasks.leave_transaction.enqueue().wait()
        for each in tasks.query, tasks.aquery:
            assert each.using(max_attempts=1).enqueue("SELECT 2").wait() == 2


class WithFake(TestCase):
    def test_tasks_share_the_transaction(self):
        backend.clear()
        connection.cursor().execute("CREATE TABLE orders AS SELECT 7 AS id")
        for each in tasks.query, tasks.aquery:
            each.enqueue("SELECT id FROM orders")
        backend.drain()
        assert [result.return_value for result in backend.results] == [7, 7]

    def test_check_replay(self):
        self.addCleanup(backend.clear)
        backend.client.check_replay = True
        assert (result := tasks.saga.enqueue()).wait() == ["released", True]
        assert signals(result) == ["READY", "RUNNING", "RUNNING", "SUCCESSFUL"]
        tasks.unsteady.enqueue()
        self.assertRaisesMessage(AssertionError, "in place of", backend.drain)


def before_relay():
    """Enqueue through the outbox. Return a join, and a task that the balancer will refuse."""
    expect = SimpleTestCase().assertRaisesMessage
    with transaction.atomic():
        undone = echo.enqueue("undone")
        transaction.set_rollback(True)
    expect(exceptions.TaskResultDoesNotExist, undone.id, undone.refresh)
    assert not Path(f"{undone.id}.signals").exists()
    with transaction.atomic():
        joined = echo.enqueue(first := elsewhere.größe.enqueue())
        expect(RuntimeError, "not committed", joined.wait)
    assert elsewhere.größe.get_result(first.id).status == "READY" and signals(first) == ["READY"]
    expect(TimeoutError, "relay", joined.wait, 0.01)
    return joined.id, echo.enqueue(undone).id


def with_relay(joined, refused):
    assert echo.get_result(joined).wait() == [["found"], {}]
    assert finished(echo.get_result(refused)).status == "FAILED"
    SimpleTestCase().assertRaises(reparto.NoVerdict, echo.get_result(refused).wait)
    distant = echo.using(run_after=timezone.now() + timedelta(days=800)).enqueue()
    SimpleTestCase().assertRaisesMessage(TimeoutError, "outbox discard", distant.cancel)
    assert echo.get_result(distant.id).status == "READY"
    for n in range(10):
        with transaction.atomic():
            result = echo.enqueue(n)
        assert echo.get_result(result.id).wait() == [[n], {}]
