"""The checked arguments of a worker with processes."""

import os
import re
from dataclasses import dataclass

from .._text import quote

MAX_PROCESSES = 1024

_UNITS = {"": 1, "b": 1, "kb": 10**3, "mb": 10**6, "gb": 10**9, "tb": 10**12}
_UNITS |= {"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40}


@dataclass(frozen=True)
class Limits:
    """A limit that is 0 does not apply."""

    processes: int
    max_tasks: int
    max_memory: int


def checked(
    processes: int | None, max_tasks: int | None, max_memory: int | str | None
) -> Limits | None:
    """Return None for a worker without processes. Raise ValueError for an invalid argument."""
    if processes is None:
        if max_tasks is not None or max_memory is not None:
            raise ValueError("max_tasks and max_memory limit a process: set processes too")
        return None
    if type(processes) is not int or not 1 <= processes <= MAX_PROCESSES:
        raise ValueError(
            f"invalid processes {quote(processes)}: give a whole number from 1 to {MAX_PROCESSES}"
        )
    if max_tasks is not None and (type(max_tasks) is not int or max_tasks < 1):
        raise ValueError(f"invalid max_tasks {quote(max_tasks)}: give a whole number from 1")
    if not hasattr(os, "posix_spawn"):
        raise ValueError("processes need Linux or macOS: start a worker for each core instead")
    if max_memory is not None and not os.path.exists("/proc/self/status"):
        raise ValueError("max_memory needs Linux, whose /proc reports the memory of a process")
    return Limits(processes, max_tasks or 0, 0 if max_memory is None else size(max_memory))


def size(value: int | str) -> int:
    """Convert a memory limit to bytes, or raise ValueError."""
    found = re.fullmatch(r"(\d{1,20}(?:\.\d+)?) ?([a-z]*)", str(value).lower())
    if found and (count := int(float(found[1]) * _UNITS.get(found[2], 0))) >= 1 << 20:
        return count
    raise ValueError(
        f"invalid max_memory {quote(value)}: give at least 1MiB, in bytes or as a text such as "
        '"500MiB" or "2GB"'
    )
