"""Lets a child process load the project as its parent has, so that a task sees the same one."""

from __future__ import annotations

import dataclasses
import json
import logging
import os
import runpy
import sys
from typing import Any

import django
from django.core import checks

from .._worker import source as _source

#: The variable that passes a `Start` to the children.
_VARIABLE = "_REPARTO_DJANGO_WORKER"

_NOT_REPEATED = (
    "%s stopped with %r in a child process, which runs tasks without the rest of it: "
    'if it must run only once, set "rerun_manage_py": False in OPTIONS'
)


@dataclasses.dataclass(frozen=True)
class Start:
    """How the parent was started.

    Attributes:
        flags: The arguments of its `Worker`.
        checked: It has run the system checks, which import the URLs, and so the views.
        module, script: Its main program, if the command line names this command; at most one.
    """

    alias: str
    queues: list[str]
    flags: dict[str, Any]
    checked: bool
    module: str = ""
    script: str = ""

    @classmethod
    def of_parent(cls) -> Start:
        return cls(**json.loads(os.environ[_VARIABLE]))

    def with_main_program(self) -> Start:
        main = sys.modules["__main__"]
        if spec := getattr(main, "__spec__", None):
            return dataclasses.replace(self, module="" if spec.name == "__main__" else spec.name)
        script = getattr(main, "__file__", "")
        return dataclasses.replace(self, script=script if os.path.isfile(script) else "")

    def pass_on(self) -> None:
        os.environ[_VARIABLE] = json.dumps(dataclasses.asdict(self))

    def repeat(self) -> None:
        """Load the project. If the main program reaches the command, that serves until the end."""
        try:
            self._run_main_program()
        except (Exception, SystemExit) as error:
            if _source.intercept_run is None:  # it has reached the command
                raise
            # The parent got further, and may hold a port or a lock that the program wants.
            django.setup()
            logging.getLogger("reparto").warning(_NOT_REPEATED, self.module or self.script, error)
        else:
            django.setup()
        if self.checked:
            checks.run_checks()

    def _run_main_program(self) -> None:
        if self.module:
            runpy.run_module(self.module, run_name="__main__", alter_sys=True)
        elif self.script:
            runpy.run_path(self.script, run_name="__main__")
