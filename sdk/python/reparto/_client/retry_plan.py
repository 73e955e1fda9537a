"""The plan of a retry: which steps and children of a workflow run again, and which don't."""

from dataclasses import dataclass

from ..v1 import task_pb2 as pb


@dataclass(frozen=True)
class RetryPlan:
    """What a retry of a workflow will do, provided that the handler reaches the same steps again.

    The lists have the names of steps and child tasks. A step inside a child has the child's name
    in front, as in "item > charge".

    Attributes:
        repeated: The steps and children that will run again, although they have succeeded.
        new_keys: The steps and children that have run, with or without success, and get new
            idempotency keys.
        forgotten_failures: The failed steps and children that run again, although the handler had
            caught their failures.
        maybe_undone: The steps and children that the retry skips as done, although a clean-up
            (a compensating task, such as a refund) may have undone them.
        kept_failures, kept_children: The steps and the children that stay failed.
        blocked_children: The children that this retry can't resume, because clean-ups may have
            undone their steps. Retry each child with `from_name` set to the first step to repeat.
        deleted_children: Deleted children, which start anew and repeat all their steps.
        interrupted: A cancellation, time limit or crash may have stopped a step midway. That step
            gets a new idempotency key too.
        incomplete: The retry may do more than the lists say, for example if steps have run in
            parallel or inside each other.
        advice: Suggested commands with which an operator can also retry the steps and children that
            this retry leaves failed. Only a retry without options gets this advice.
        clean_ups: The clean-ups that were started. Each may have undone any step of the task that
            registered it.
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
