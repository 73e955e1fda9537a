"""The outbox's migrations. Each new version of its schema needs one more with `InstallOutbox`."""

from typing import Any

from django.db import migrations
from django.tasks import task_backends

from ... import outbox_schema
from .. import Backend


def _databases() -> set[str]:
    outboxes = [each._outbox for each in task_backends.all() if isinstance(each, Backend)]
    return {outbox.database for outbox in outboxes if outbox}


class InstallOutbox(migrations.RunSQL):
    """Installs or upgrades the outbox. Its reversal keeps the outbox, which may have tasks."""

    def __init__(self) -> None:
        super().__init__(self.noop, self.noop)

    def database_forwards(self, app_label: str, schema_editor: Any, *states: Any) -> None:
        if schema_editor.connection.alias in _databases():
            schema_editor.execute(outbox_schema(), None)


# Without an outbox Django must find no migration. It would record it as applied, and not run it
# when the option is set later.
if not _databases():
    __path__ = []
