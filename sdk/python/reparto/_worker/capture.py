"""Copies the records of `logging` to the task whose handler has logged them."""

import contextlib
import logging
from collections.abc import Iterator

from .context import Sink, current


class _TaskLog(logging.Handler):
    def __init__(self, sink: Sink) -> None:
        super().__init__()
        self._sink = sink
        self.setFormatter(logging.Formatter("%(levelname)s %(name)s: %(message)s"))

    def emit(self, record: logging.LogRecord) -> None:
        ctx = current.get(None)
        # The SDK's own lines are about the worker, and a failure has its stack already.
        if ctx and ctx._sink is self._sink and record.name != "reparto":
            try:
                ctx.log(self.format(record))
            except Exception:
                self.handleError(record)


def configure() -> None:
    """Give `logging` a handler and the level INFO, unless the program has configured it."""
    # Python prints warnings by itself only while there is no handler at all.
    logging.basicConfig(level=logging.INFO)


@contextlib.contextmanager
def captured(sink: Sink) -> Iterator[None]:
    """Copy the records of the handlers that write to `sink`, during the block."""
    configure()
    handler = _TaskLog(sink)
    logging.root.addHandler(handler)
    try:
        yield
    finally:
        logging.root.removeHandler(handler)
