"""The addresses of a balancer's name."""

import asyncio
import re
import socket

from .._text import quote
from .._wait_for import wait_for

#: The seconds between two lookups of a worker, and the time limit of one.
INTERVAL = 5.0

_NAME = re.compile(r"(\[[^\]/]+\]|(?!unix:)[^:/]+):(\d{1,5})")


def split(target: str) -> tuple[str, int]:
    """Return host and port, or raise ValueError."""
    found = _NAME.fullmatch(target)
    if not found or int(found[2]) > 65535:
        raise ValueError(f"{quote(target)} has no addresses to look up: give host and port")
    return found[1].strip("[]"), int(found[2])


async def addresses(target: str) -> list[str]:
    """Return the addresses of IPv4 with the port, or those of IPv6 if there are none, in order.

    A balancer may have one of each. Raises OSError or ValueError.
    """
    host, port = split(target)
    lookup = asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    try:
        found = await wait_for(lookup, INTERVAL)
    except asyncio.TimeoutError:
        raise OSError("the name server does not answer") from None
    v4 = {f"{ip}:{port}" for family, *_, (ip, *_) in found if family == socket.AF_INET}
    return sorted(v4 or {f"[{ip}]:{port}" for *_, (ip, *_) in found})


async def rotated(target: str, turns: int) -> list[str]:
    """Return the addresses, with the first moved to the end `turns` times.

    The list is empty if there is no choice, or if the lookup fails. gRPC then looks the name up.
    """
    try:
        found = await addresses(target)
    except (OSError, ValueError, RuntimeError):  # executors raise the last after the main thread
        return []
    if len(found) < 2:
        return []
    first = turns % len(found)
    return found[first:] + found[:first]
