"""Runs the worker of a module. SIGTERM or Ctrl-C drains it; a second signal ends it at once."""

import argparse
import dataclasses
import logging
import sys
from typing import NoReturn

from ._errors import WorkerError
from ._processes import limits
from ._worker import loading as _loading
from ._worker import reload as _reload
from ._worker import source as _source
from ._worker.worker import Worker


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m reparto",
        description=__doc__,
        epilog="A flag replaces the Worker's argument of that name. A Worker without an address "
        "or credentials reads REPARTO_BALANCER, REPARTO_TOKEN and the client's other variables.",
        allow_abbrev=False,
    )
    add = parser.add_argument
    add("worker", metavar="MODULE:ATTRIBUTE", help="a Worker, or a function that returns one")
    add("--processes", metavar="N", type=int, help="run handlers in N processes, a task in each")
    add("--max-tasks", metavar="N", type=int, help="replace a process after N tasks")
    add("--max-memory", metavar="SIZE", help="end a process and its attempt above this, as 500MiB")
    add("--reload", action="store_true", help="restart when a Python file changes")
    add(
        "--log-level",
        type=str.lower,
        choices=["debug", "info", "warning", "error"],
        help="the level of the root logger (default: the program's own, or info)",
    )
    return parser


def _refuse_run(worker: Worker) -> NoReturn:
    raise _loading.LoadError(
        'the module runs a worker when it is imported: put that under `if __name__ == "__main__":`'
    )


def _configure(worker: Worker, source: _source.Source, args: argparse.Namespace) -> None:
    own = worker._settings.limits or limits.Limits(0, 0, 0)
    chosen = limits.checked(
        args.processes or own.processes or None,
        args.max_tasks or own.max_tasks or None,
        args.max_memory or own.max_memory or None,
    )
    slots = chosen.processes if chosen else worker._settings.slots
    worker._settings = dataclasses.replace(
        worker._settings, limits=chosen, slots=slots, source=source
    )


def _as_flags(error: ValueError) -> str:
    text = str(error).replace("max_tasks", "--max-tasks").replace("max_memory", "--max-memory")
    return text.replace("invalid processes", "invalid --processes").replace(
        "set proc", "set --proc"
    )


def main() -> int:
    parser = _parser()
    args = parser.parse_args()
    try:
        source = _source.parse(args.worker)
        # Before the import, which may be slow; the worker itself may have the processes.
        processes = 1 if args.processes is None else args.processes
        if (args.processes, args.max_tasks, args.max_memory) != (None, None, None):
            limits.checked(processes, args.max_tasks, args.max_memory)
        if args.reload and not _reload.is_supervised():
            return _reload.supervise(_reload.directories([source.module]))
        worker = _loading.load(source, on_run=_refuse_run)
        _configure(worker, source, args)
    except ValueError as error:
        parser.error(_as_flags(error))
    except _loading.LoadError as error:
        print(f"reparto: {error}", file=sys.stderr)
        return 1 if isinstance(error, _loading.ImportFailed) else _reload.USAGE
    if not worker._handlers:
        parser.error(f'{args.worker} has no handlers: add one with @worker.task("name")')
    logging.basicConfig(
        level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s"
    )
    if args.log_level:
        logging.root.setLevel(args.log_level.upper())
    try:
        worker.run()
    except WorkerError:  # it has been logged
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
