"""Computes what a retry will do to a task of the fake balancer. Callers hold `Tasks.lock`."""

import re

from ..v1 import task_pb2 as pb
from .tasks import RETRYABLE, Record

_ADDED_SLEEP = re.compile(r"~(retry/[0-9]+|timeout(/[0-9]+)?)$")
_INSIDE = " > "
#: A special value for a retry's `from_name` option: keep all saved steps, and continue after them.
FROM_END = ":end"


class Plan:
    """What a retry will do to a task. Computing a Plan does not change the task.

    Attributes:
        effects: The plan as a real balancer reports it, but without the field `advice`.
        removed: The saved steps and children that the retry discards: `from_name` and later ones.
        cuts_journal: Whether the worker must delete the discarded steps from the task's replay log.
        anchors: Names that the balancer must send to the worker besides those of the saved steps,
            so that failed steps stay failed. A failure's anchor is the step or child that began
            next. When a retry discards steps, the worker forgets each failure whose anchor it does
            not receive.
    """

    def __init__(self, record: Record, request: pb.RetryTaskRequest) -> None:
        self._record, self._request = record, request
        names, start = list(record.sizes), request.from_name
        keep = names.index(start) if start in names else len(names)
        self._kept, self.removed = names[:keep], names[keep:]
        self.effects = pb.RetryPlan()
        self.anchors: set[str] = set()
        self.cuts_journal = bool(self.removed) or f"{start}~timeout" in record.sleeps
        self._add_kept_names()
        self._forget(record, self.removed, "")
        self._add_failures_and_keys()
        self._add_clean_ups(record, "")
        forgets = bool(start or request.repeat_failed or request.repeat_steps)
        self.effects.incomplete = forgets and record.steps_overlapped

    def _add_clean_ups(self, record: Record, path: str) -> None:
        for name, child in record.children.items():
            if child.task.clean_up:
                self.effects.clean_ups.append(path + name)
            elif child.task.state in RETRYABLE:
                self._add_clean_ups(child, path + name + _INSIDE)

    def _add_kept_names(self) -> None:
        record, follows_clean_up = self._record, False
        for name in self._kept:
            if follows_clean_up and _has_key(record, name):
                self.effects.maybe_undone.append(name)
            child = record.children.get(name)
            if not child:
                continue
            if child.task.clean_up:
                follows_clean_up = True
            elif child.stays_failed and name not in self._request.repeat_steps:
                self.effects.kept_children.append(name)
            else:
                if child.stays_failed:
                    self.effects.forgotten_failures.append(name)
                self._continue(child, name)

    def _continue(self, child: Record, path: str) -> None:
        if child.task.state not in RETRYABLE:
            return
        if child.clean_ups:
            self.effects.blocked_children.append(path)
            return
        for name, each in child.children.items():
            if not each.stays_failed:
                self._continue(each, path + _INSIDE + name)

    def _forget(self, record: Record, names: list[str], path: str) -> None:
        for name in names:
            child = record.children.get(name)
            if not _has_key(record, name):
                continue
            if not child or child.task.state not in RETRYABLE:
                self.effects.repeated.append(path + name)
                continue
            if child.stays_failed:
                self.effects.forgotten_failures.append(path + name)
            inside = path + name + _INSIDE
            self._forget(child, list(child.sizes), inside)
            kept = (step.name for step in child.failed_steps.values() if step.kept)
            self.effects.forgotten_failures.extend(inside + step for step in kept)

    def _add_failures_and_keys(self) -> None:
        record, retry, effects = self._record, self._request, self.effects
        for name in (name for name, failed in record.failed_steps.items() if failed.kept):
            repeats = retry.repeat_failed or name in retry.repeat_steps
            stays = self._outlasts_cut(name) and not repeats
            (effects.kept_failures if stays else effects.forgotten_failures).append(name)
        if retry.from_name:
            effects.new_keys.extend(name for name in self.removed if _has_key(record, name))
            settled = {"", *record.sizes, *effects.kept_failures}
            unsaved = dict.fromkeys([*record.failed_steps, record.task.failure.step])
            effects.new_keys.extend(name for name in unsaved if name not in settled)

    def _outlasts_cut(self, failed: str) -> bool:
        """Report whether a step whose failure the handler has caught stays failed after the retry.

        This method may also add to `anchors`. Say that "pay" failed, and the step or child "notify"
        began next. When a retry discards saved steps, the balancer sends the worker the names of
        the remaining ones, plus `anchors`. The worker keeps the failure of "pay" only if "notify"
        is among those names. So if "pay" must stay failed although "notify" is discarded, this
        method adds "notify" to `anchors`.
        """
        start = self._request.from_name
        if not self.cuts_journal:
            return failed != start
        place = self._record.failure_places[failed]
        later = (name for name in self._kept[place:] if not _ADDED_SLEEP.search(name))
        if anchor := next(later, None):
            child = self._record.children.get(anchor)
            if child and child.task.clean_up:
                self.anchors.add(anchor)
            return True
        is_before = place <= len(self._kept) and failed != start
        if is_before:
            self.anchors.add(_ADDED_SLEEP.sub("", start))
        return is_before


def _has_key(record: Record, name: str) -> bool:
    if child := record.children.get(name):
        return not child.task.clean_up
    return name in record.steps and record.steps[name].kind == pb.STEP_KIND_STEP
