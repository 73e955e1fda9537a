"""Decides what the end of a handler, or of a step's function, does to the journal."""

from collections.abc import Callable, Collection
from typing import NoReturn

from .. import _rollback
from .._errors import Fail, Snooze, Suspended
from .._raised import attribute, chain_of, is_a
from .._text import quote
from ..v1 import worker_pb2 as pb
from . import mismatches, revision
from .blocking import result_of
from .call import Call
from .checkpoints import Checkpoints
from .forgetting import Ruling, is_kept
from .records import Event, Kind
from .saves import refusal
from .scope import Pass, Scope

_AT_ONCE = 0.001  # seconds until an attempt that does not count is repeated
_MOST_NAMES = 20  # in a warning


class Ending:
    """That of one attempt. Any thread may use it. `saved` has the names with values.

    A `check` may abort the activity, so that the handler runs again without a failed attempt.
    """

    def __init__(
        self, shared: Pass, top: Scope, checkpoints: Checkpoints, saved: Collection[str]
    ) -> None:
        self._pass, self._journal, self._host = shared, shared.journal, shared.host
        self._activity, self._top = shared.activity, top
        self._checkpoints, self._saved = checkpoints, saved
        self._abandoned: list[Call] = []  # in the functions and the handler that have raised errors
        # By failed step, the kept failures that may have made its function raise the error.
        self._kept_inside: dict[Call, list[Call]] = {}
        self._newly_kept: set[Call] = set()  # those that no earlier attempt has kept
        #: What the attempt's result must store, after `finish`; None for nothing.
        self.last_record: pb.TaskResult | None = None

    def blame(self, error: BaseException) -> str:
        """Return the name of the call whose error has ended the handler; empty if there is none."""
        if not (call := self._top.failures.source_of(error)):
            return ""
        if call.kind is Kind.WAIT:
            return str(attribute(call.error, "name") or call.name)  # one of its children
        return call.name.removesuffix("/") if call.kind is Kind.START else call.name

    def revise(self, task: pb.AssignTask) -> NoReturn:
        """Call it in place of the handler, if a retry changes the journal. It ends the attempt."""
        revision.revise(self._journal, task)
        self.last_record = self._journal.last_record(self._saved, suspended=False)
        self.last_record.replaces_journal = True
        raise Snooze(_AT_ONCE)

    def stop(self) -> None:
        self._activity.end()
        self._top.order.relax()

    def raise_if_unwound(self, error: BaseException | None) -> None:
        """Raise what takes the place of the handler's result or error, if it was unwound."""
        if self._activity.suspension and self._top.failures.source_of(error):  # that came first
            self._activity.suspension = []
        if self._activity.verdict:
            raise self._activity.verdict from None
        self._activity.raise_if_suspended()

    def settle(self, error: BaseException | None) -> None:
        """Like `raise_if_unwound`, once the handler's outcome is final. It may be called again."""
        self.raise_if_unwound(error)
        if self._top.failures.all:
            self.check_reads(error)
            self._check_end(self._top, error, None)
            self.raise_if_unwound(error)

    async def finish(self, error: BaseException | None, cancelled: Callable[[], bool]) -> None:
        """Call it after the handler. It waits for running steps, and raises as `settle` does."""
        self.stop()
        if not cancelled():
            await self._activity.idle()
        if cancelled():
            return self._checkpoints.close()
        try:
            if next_life := self._activity.next_life:
                await self._begin_again(next_life)
            self.settle(error)
            await self._checkpoints.end_replay()
            self.raise_if_unwound(error)
            if error is not None:
                self._journal.drop_unsent()
                self._top.tidy()
                self._forget(self._top, error, None)
                if self._abandoned:
                    self._warn_of_abandoned(self._abandoned[0])
        finally:
            self._checkpoints.close()
            if suspended := bool(self._activity.suspension):
                self._top.tidy()
            if self._activity.next_life:
                self.last_record = None
            elif error is not None or suspended or self._activity.verdict:
                self.last_record = self._journal.last_record(self._saved, suspended)
            else:
                self.last_record = self._journal.last_reports()

    def end_function(
        self, step: Call, scope: Scope | None, outer: Scope, error: Exception | None
    ) -> None:
        """Call it after a step's function. `scope` has the calls within that, if any."""
        self._activity.detach(step)
        if (
            error is not None
            and scope
            and self._activity.suspension
            and scope.failures.source_of(error)
        ):
            with self._journal.lock:  # a failure that escapes prevails over the suspension
                outer.failures.add(step, error)
        elif step.unwound:
            self._activity.raise_if_over()
        verdict = self._activity.verdict
        if error is not None:
            self.check_reads(error)
        if scope:
            self._check_end(scope, error, step)
        if self._activity.verdict is not verdict:
            raise Suspended from None
        if scope and error is not None:
            self._forget(scope, error, step)

    def check_reads(self, error: BaseException | None) -> None:
        """Check whether an error comes from the read of something that a copy lacks."""
        for each in chain_of(error):
            if is_a(each, AttributeError):
                for call in list(self._pass.copied):
                    if call.copy and call.copy.explains(each):
                        self._need_original(call)

    def check_stray(self, scope: Scope, failure: Call, call: Call) -> None:
        """Check a call that is not the one that has followed a failure in an earlier pass."""
        assert failure.entry
        only_paused = failure.entry.paused and not failure.entry.acted and call.kind is Kind.SLEEP
        if only_paused and not is_kept(failure, self._host.policy.keeps_failures):
            # A poller with one name for all rounds would never get past its first failure.
            entries = self._journal.entries(scope.key)
            self._journal.drop(e for e in entries if e.failed and e.key == failure.key)
            self._run_again()
        elif failure.copy and failure.copy.class_is_loaded and not failure.copy.has_class:
            self._need_original(failure)
        elif not only_paused and (mismatch := mismatches.of_missing_class(self._pass, failure)):
            self._activity.abort(mismatch)
        else:  # a deploy has changed what follows the error
            self._journal.update(failure.entry, next_call=call.key)
            if (only_paused or failure.entry.moved) and not failure.entry.retried:
                self._host.warn(
                    "earlier round",
                    f"the step {quote(failure.name)} gets its failure from an earlier pass, and "
                    "the handler then goes on differently: if a loop continues at a checkpoint, "
                    "add the round to the step's name",
                )

    async def _begin_again(self, save: pb.Save) -> None:
        await self._checkpoints.end_replay()  # progress outlasts the names
        saved = await result_of(self._host.send(save))
        if saved is not None and saved.HasField("error"):
            self._activity.next_life = None
            self._activity.verdict = refusal("can't begin again", saved.error)

    def _check_end(self, scope: Scope, error: BaseException | None, step: Call | None) -> None:
        """Check the result or error of the handler, or of the function of `step`."""
        for failure in scope.failures.in_doubt():
            self._check_early_end(scope, failure, error)
        if error is not None:
            self._keep_abandoned(scope)
        if not step:
            self._check_escapes(error)
        if error is None or self._activity.verdict:
            return
        if any(call.entry and call.entry.old for call in scope.failures.all):
            if (ruling := self._judge(scope, error)).is_overdue:
                self._journal.forget(scope.key, ruling.repeated, scope.failures.settled)
                self._run_again()

    def _keep_abandoned(self, scope: Scope) -> None:
        """Restore the calls that had followed these failures, so that a retry misses them too."""
        for failure in mismatches.abandoned(self._pass, scope.failures):
            assert failure.entry
            self._journal.update(failure.entry, next_call=scope.failures.acted_on[failure])
            self._abandoned.append(failure)

    def _check_escapes(self, error: BaseException | None) -> None:
        """End the attempt if the handler's error passes on an abandoned failure."""
        for failure in self._abandoned:
            if escape := mismatches.of_escape(self._pass, failure, error):
                self._activity.abort(escape)
                scope_key = ""
                for step in failure.outer:  # these have only passed it on
                    self._journal.forget(scope_key, {step.key})
                    scope_key = step.key

    def _check_early_end(self, scope: Scope, failure: Call, error: BaseException | None) -> None:
        """Check an end that comes before the call that followed a failure in an earlier pass."""
        if not (copy := failure.copy) or copy.has_class:
            return
        escapes = failure is scope.failures.source_of(error)
        if escapes and failure.decision and not copy.class_is_lost():
            return  # no pass can get the original, and nothing shows a deploy
        # Some libraries make a class only when an `except` names it.
        if copy.class_is_loaded or escapes and copy.class_is_loaded_now():
            return self._need_original(failure)
        is_interrupted = error is not None and not escapes and not is_a(error, Fail)
        # In the journals of 0.5.0, the next call may be that of another branch.
        is_followed = bool(failure.past and failure.past.next_call in scope.failures.called)
        mismatch = mismatches.of_missing_class(self._pass, failure)
        if mismatch and not (is_interrupted or is_followed):
            self._activity.abort(mismatch)
        elif escapes and not failure.decision:
            self._need_original(failure)

    def _forget(self, scope: Scope, error: BaseException, step: Call | None) -> None:
        """Forget the failures that a retry repeats after this error, and mark those that stay."""
        entries = self._journal.entries(scope.key)
        if not (entries or self._kept_inside):
            return
        ruling = self._judge(scope, error)
        self._newly_kept.update(call for call in ruling.kept if call.entry and not call.entry.old)
        self._journal.forget(scope.key, ruling.repeated, scope.failures.settled)
        if not (self._host.policy.keeps_failures or self._abandoned):
            # Such an entry may stand for a timeout that has cancelled nothing.
            self._journal.drop(entry for entry in entries if entry.event is Event.MADE)
        for entry in entries:
            if entry.failed:
                self._journal.update(entry, old=True)
        inside = [call for each in ruling.suspects for call in self._kept_inside.get(each, ())]
        kept = [*ruling.kept, *inside]
        if step:
            self._kept_inside[step] = kept
        elif kept and not self._abandoned:  # the advice would repeat those
            self._warn_of_kept(kept, error)

    def _warn_of_kept(self, kept: list[Call], error: BaseException) -> None:
        """Snoozes have no limit, so only the first of a task or a process warns."""
        names = [quote(call.name) for call in kept[:_MOST_NAMES]]
        more = f" and {len(kept) - _MOST_NAMES} more" if len(kept) > _MOST_NAMES else ""
        self._host.warn(
            "kept",
            f"the handler has ended after the kept failure of {', '.join(names)}{more}, which each "
            "retry gets again: if a retry should call that step, give it attempts or "
            "decision=False; if nothing else has done its work, "
            'use "reparto retry ID --repeat NAME"',
            again=not (is_a(error, Snooze) and self._newly_kept.isdisjoint(kept)),
        )

    def _warn_of_abandoned(self, failure: Call) -> None:
        self._host.warn(
            "abandoned",
            "the handler has failed without the call that followed the failed step "
            f"{quote(failure.name)} in an earlier pass, so that failure stays: "
            f"{_rollback.AFTER_DEPLOY}",
        )

    def _judge(self, scope: Scope, error: BaseException) -> Ruling:
        keeps = self._host.policy.keeps_failures
        with self._journal.lock:
            return Ruling(scope.failures, error, self._saved, self._abandoned, keeps_failures=keeps)

    def _need_original(self, call: Call) -> None:
        """The last resort: let a step run in each pass, so that it raises its real error."""
        assert call.entry and call.entry.error
        kind = call.entry.error.get("classes", [""])[0]
        outlook = "is a decision and can't run again, but" if call.decision else "runs again, since"
        message = (
            f"the step {quote(call.name)} {outlook} the handler needs a part of its {kind} that "
            "can't be saved: catch that inside the step, and return a value or raise a class with "
            "plain fields"
        )
        self._host.note_flaw(f"copy of {kind}", message)
        if call.decision:
            return self._activity.abort(_rollback.fail(message, reason="STEP_OUTCOME_CHANGED"))
        if call.kind is Kind.STEP and call.name not in self._saved:
            self._journal.update(call.entry, rerun=True)
        else:
            self._journal.drop([call.entry])
        self._run_again()

    def _run_again(self) -> None:
        self._activity.abort(Snooze(_AT_ONCE))
