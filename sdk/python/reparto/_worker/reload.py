"""Runs this program's command again whenever one of its Python files changes."""

import contextlib
import functools
import importlib.util
import os
import signal
import sys
import time
from collections.abc import Iterable, Iterator

from .._processes.spawn import STOP_SIGNALS, describe_exit, spawn

#: The exit status for a mistake in the command, which no change of a file will correct.
USAGE = 2

#: Seconds in which signals count as one: a terminal and a launcher may both pass on one Ctrl-C.
SAME_SIGNAL = 0.5

_MARK = "_REPARTO_RELOADED"
_PERIOD = 0.25
_SKIPPED = "__pycache__", "node_modules", "site-packages"

_Files = dict[str, tuple[int, int]]


@functools.cache
def is_supervised() -> bool:
    """Report whether `supervise` has started this process. Its children don't inherit that."""
    return os.environ.pop(_MARK, None) is not None


def directories(modules: Iterable[str]) -> list[str]:
    """Return the current directory and those of the modules' packages, without importing them."""
    found = [os.getcwd()]
    for name in {module.partition(".")[0] for module in modules}:
        path = getattr(sys.modules.get(name), "__file__", None)
        with contextlib.suppress(ImportError, ValueError):
            if not path and (spec := importlib.util.find_spec(name)):
                path = spec.origin if spec.has_location else None
                found += spec.submodule_search_locations or ()
        if path:
            found.append(os.path.dirname(os.path.abspath(path)))
    return list(dict.fromkeys(found))


def supervise(roots: list[str]) -> int:
    """Block until SIGINT or SIGTERM has stopped the program, and return its exit status."""
    if not hasattr(os, "posix_spawn"):
        raise ValueError("reload needs Linux or macOS")
    with contextlib.ExitStack() as restore:
        supervisor = _Supervisor(roots)
        for number in STOP_SIGNALS:
            restore.callback(signal.signal, number, signal.signal(number, supervisor.stop))
        status = supervisor.run()
    return status


class _Supervisor:
    def __init__(self, roots: list[str]) -> None:
        self._roots = roots
        self._files = self._scan()
        self._pid = 0  # of the program, while it runs
        self._stopping = 0.0  # since when

    def stop(self, number: int, frame: object) -> None:
        if not self._stopping:
            self._stopping = time.monotonic()
            self._signal(number)
        elif time.monotonic() - self._stopping > SAME_SIGNAL:
            self._signal(signal.SIGKILL)

    def run(self) -> int:
        first = True
        while True:
            status, changed = self._run_once()
            if self._stopping:
                return status if status >= 0 else 128 - status
            if not changed:
                if status == 0 or first and status == USAGE:  # drained by an operator, or mistyped
                    return status
                _say(f"the worker {describe_exit(status)}; waiting for a file to change")
                while not self._stopping and not self._wait_for_change():
                    pass
                if self._stopping:
                    return 0
            first = False

    def _run_once(self) -> tuple[int, bool]:
        """Return the program's exit code, and whether a change has ended it."""
        command = [sys.executable, *sys.orig_argv[1:]]
        self._pid, lifeline = spawn(command, {**os.environ, _MARK: "1"})
        changed = False
        try:
            if self._stopping:  # the signal came before the ID was known
                self._signal(signal.SIGTERM)
            while not changed and not self._stopping:
                if (ended := os.waitpid(self._pid, os.WNOHANG))[0]:
                    return os.waitstatus_to_exitcode(ended[1]), False
                if changed := self._wait_for_change():
                    self._signal(signal.SIGTERM)
            status = os.waitstatus_to_exitcode(os.waitpid(self._pid, 0)[1])
        finally:
            self._pid = 0
            os.close(lifeline)
        self._changes()  # the next start includes those made during the drain
        return status, changed

    def _signal(self, number: int) -> None:
        if self._pid:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._pid, number)

    def _wait_for_change(self) -> bool:
        began = time.monotonic()
        if changes := self._changes():
            _say(f"{os.path.relpath(changes[0])} has changed; restarting the worker")
        else:
            time.sleep(min(max(_PERIOD, 5 * (time.monotonic() - began)), 2))
        return bool(changes)

    def _changes(self) -> list[str]:
        before, self._files = self._files, self._scan()
        changes = sorted({path for path, _ in before.items() ^ self._files.items()})
        for path in changes:
            # Python would keep the compiled file after an edit of equal size in the same second.
            with contextlib.suppress(OSError):
                os.remove(importlib.util.cache_from_source(path))
        return changes

    def _scan(self) -> _Files:
        files = {}
        for root in self._roots:
            for path in _python_files(root):
                with contextlib.suppress(OSError):
                    status = os.stat(path)
                    files[path] = status.st_mtime_ns, status.st_size
        return files


def _python_files(root: str) -> Iterator[str]:
    for directory, below, names in os.walk(root):
        is_venv = "pyvenv.cfg" in names and directory != root
        below[:] = [d for d in below if not (is_venv or d.startswith(".") or d in _SKIPPED)]
        for name in names:
            if name.endswith(".py") and not name.startswith("."):
                yield os.path.join(directory, name)


def _say(text: str) -> None:
    print(f"reparto: {text}", file=sys.stderr, flush=True)
