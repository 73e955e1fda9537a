"""The outbox, through one of Django's connections."""

from __future__ import annotations

import time
from collections.abc import Callable
from datetime import datetime
from typing import NamedTuple

from django.db import connections

from .._client.graphs import Step
from .._client.outbox import OUTBOX_SQL, OutboxRow, outbox_row
from .._errors import Code, NoVerdict
from ._call import PATH

_FIND = """
SELECT function, options -> 'metadata' ->> %s, payload, created_at, refusal
FROM reparto_outbox.task WHERE id = %s ORDER BY refusal IS NOT NULL, seq LIMIT 1"""

#: Seconds to wait for a relay, if the caller has set no limit.
_RELAY_TIMEOUT = 30


class Row(NamedTuple):
    function: str
    noted_name: str | None
    payload: bytes
    created_at: datetime
    refusal: NoVerdict | None
    #: The relay keeps it until its time is near enough for the balancer.
    distant: bool

    @property
    def conflicts(self) -> bool:
        """It was refused because its ID is that of another task, which has its own outcome."""
        return self.refusal is not None and "TASK_ID_CONFLICT" in self.refusal.message


class Outbox:
    def __init__(self, database: str) -> None:
        self.database = database

    def add(self, step: Step[bytes]) -> str:
        row = outbox_row(step.function, step.payload, **step.options)
        self.execute(row)
        return row.id

    def execute(self, row: OutboxRow) -> None:
        with connections[self.database].cursor() as cursor:
            cursor.execute(OUTBOX_SQL, row.args)

    def find(self, id: str) -> Row | None:
        """Ask this before the balancer: the relay deletes a row after its task is stored."""
        with connections[self.database].cursor() as cursor:
            cursor.execute(_FIND, [PATH, id])
            if not (found := cursor.fetchone()):
                return None
        function, noted_name, payload, created_at, why = found
        refusal = NoVerdict(Code.FAILED_PRECONDITION, "", why, task_id=id) if why else None
        return Row(function, noted_name, bytes(payload), created_at, refusal, distant=why == "")

    def wait_until_relayed(
        self, id: str, end: float | None, arrived: Callable[[Row], object]
    ) -> None:
        """Raise the task's refusal, or TimeoutError when `time.monotonic` passes `end`."""
        end, pause = end or time.monotonic() + _RELAY_TIMEOUT, 0.005
        while (row := self.find(id)) and not arrived(row):
            if row.refusal:
                raise row.refusal
            if row.distant:
                raise TimeoutError(
                    f"the task {id} stays in the outbox until its time is within the balancer's "
                    f"--max-ttl: to withdraw it, run: outbox discard {id}"
                )
            if time.monotonic() > end:
                raise TimeoutError(
                    f"the task {id} is still in the outbox: check that its relay is running"
                )
            time.sleep(pause := min(2 * pause, 0.25))
