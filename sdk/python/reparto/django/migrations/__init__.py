"""The outbox's migrations. Each new version of its schema needs one more with `InstallOutbox`."""

from typing import Any

from django.db import migrations

from ... import outbox_schema
from .. import _installing


class InstallOutbox(migrations.RunSQL):
    """Installs or upgrades the outbox. Its reversal keeps the outbox, which may have tasks."""

    def __init__(self) -> None:
        super().__init__(self.noop, self.noop)

    def database_forwards(self, app_label: str, schema_editor: Any, *states: Any) -> None:
        database = schema_editor.connection.alias
        if database not in _installing.databases():
            return
        if schema_editor.collect_sql or not _installing.is_installed(database):
            schema_editor.execute(outbox_schema(), None)


# A project without an outbox has nothing to migrate. But one whose migrations depend on these may
# have settings without the option, for its tests.
if not _installing.databases() and not _installing.is_depended_on():
    __path__ = []
