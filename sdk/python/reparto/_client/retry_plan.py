"""What a retry does."""

from dataclasses import dataclass

from ..v1 import task_pb2 as pb


@dataclass(frozen=True)
class RetryPlan:
    """What a retry does, if the handler comes to the same calls again.

    A name inside a child follows that of the child, as in "item > charge".

    Attributes:
        repeated: The steps and children that have succeeded, and run again.
        new_keys: Those that have run, with or without success, and get new idempotency keys.
        forgotten_failures: Those that run again, although the handler has gone on without them.
        maybe_undone: Those that count as done, although a clean-up may have undone them.
        kept_failures, kept_children: The steps and the children that stay failed.
        blocked_children: They have clean-ups, so each needs a retry with `from_name`.
        deleted_children: They start anew, and repeat all their steps.
        interrupted: A cancellation, time limit or crash may have cut off a step: its key changes.
        incomplete: The retry may do more than the lists say, as after parallel or nested steps.
        advice: For people: the commands that get past the failures which a plain retry keeps.
        clean_ups: Those that have run. Each may have undone any step of its task.
    """

    repeated: tuple[str, ...] = ()
    new_keys: tuple[str, ...] = ()
    forgotten_failures: tuple[str, ...] = ()
    maybe_undone: tuple[str, ...] = ()
    kept_failures: tuple[str, ...] = ()
    kept_children: tuple[str, ...] = ()
    blocked_children: tuple[str, ...] = ()
    deleted_children: tuple[str, ...] = ()
    interrupted: bool = False
    incomplete: bool = False
    advice: tuple[str, ...] = ()
    clean_ups: tuple[str, ...] = ()


def plan_of(plan: pb.RetryPlan) -> RetryPlan:
    return RetryPlan(
        repeated=tuple(plan.repeated),
        new_keys=tuple(plan.new_keys),
        forgotten_failures=tuple(plan.forgotten_failures),
        maybe_undone=tuple(plan.maybe_undone),
        kept_failures=tuple(plan.kept_failures),
        kept_children=tuple(plan.kept_children),
        blocked_children=tuple(plan.blocked_children),
        deleted_children=tuple(plan.deleted_children),
        interrupted=plan.interrupted,
        incomplete=plan.incomplete,
        advice=tuple(plan.advice),
        clean_ups=tuple(plan.clean_ups),
    )
