"""Notices that the name of a child stands for other content than at its start; see Input.digest."""

import hashlib
import itertools
from collections import deque
from collections.abc import Callable, Iterator, Sequence

from .. import _unfit
from .._errors import Fail
from .._text import quote


def digest_of(function: str, payload: bytes) -> int:
    digest = hashlib.sha256(function.encode() + b"\0")
    digest.update(payload)
    return int.from_bytes(digest.digest()[:8], "big")


class Contents:
    """The digests of a task's children; 0 if unknown. Its owner serializes the calls.

    `on_change` gets the name of a child whose payload merely differs.
    """

    def __init__(self, on_change: Callable[[str], object]) -> None:
        self._on_change = on_change
        self._digests: dict[str, int] = {}  # of the children that exist
        # The two halves of a swap, by the digest of its content. Either alone may be a timestamp.
        self._displaced: dict[int, str] = {}  # a child that has it, whose name has met another
        self._strayed: dict[int, str] = {}  # a name that has met it, without a child that has it

    def add(self, name: str, digest: int) -> None:
        self._digests[name] = digest

    def digest(self, name: str) -> int:
        return self._digests.get(name, 0)

    def check(self, name: str, digest: int) -> None:
        """Raise Fail if one child would get the result of another."""
        own = self._digests.get(name)
        if not digest or own in (0, digest):
            return
        self._strayed[digest] = name
        if own:
            self._displaced[own] = name
        for content in digest, own:
            if content in self._displaced and content in self._strayed:
                taker, owner = self._strayed[content], self._displaced[content]
                raise reordered(f"the child {quote(taker)} now has the payload of {quote(owner)}")
        if own:
            self._on_change(name)

    def match(self, name: str, digests: Sequence[int], is_free: Callable[[str], bool]) -> list[str]:
        """Return the name of a child for each item of a list.

        `is_free` reports whether the list may use a name beyond its own length.
        """
        own = [f"{name}/{i}" for i in range(len(digests))]
        further = (f"{name}/{i}" for i in itertools.count(len(own)))
        existing = [each for each in own if each in self._digests]
        existing += filter(is_free, itertools.takewhile(self._digests.__contains__, further))
        if 0 in digests or not all(map(self._digests.get, existing)):
            return own
        wanted = dict(zip(own, digests, strict=True))
        changed = {n: digest for n, digest in wanted.items() if self._digests.get(n) != digest}
        displaced: dict[int, deque[str]] = {}  # the children whose names have lost their items
        for each in existing:
            if each in changed or each not in wanted:
                displaced.setdefault(self._digests[each], deque()).append(each)
        if displaced.keys().isdisjoint(digests):
            if first := next(filter(self._digests.__contains__, changed), ""):
                self._on_change(first)
            return own
        spare = self._unused(name, len(own), is_free)
        moved = {
            each: names.popleft() if (names := displaced.get(digest)) else next(spare)
            for each, digest in changed.items()
        }
        return [moved.get(each, each) for each in own]

    def check_rematch(self, name: str, started: Sequence[str], digests: Sequence[int]) -> None:
        """Raise Fail if an item has two children: it came late to light that it had one."""
        wanted, matched = set(digests), set(self.match(name, digests, lambda _: True))
        for child in started:
            if child not in matched and self._digests.get(child) in wanted:
                why = "an attempt has ended while it started them, and an item now has two children"
                raise reordered(f"the items of {quote(name)} have changed their order: {why}")

    def _unused(self, name: str, length: int, is_free: Callable[[str], bool]) -> Iterator[str]:
        for i in itertools.count():
            if (each := f"{name}/{i}") not in self._digests and (i < length or is_free(each)):
                yield each


def reordered(what: str) -> Fail:
    message = f"{what}: compute the list inside a step, or sort it"
    return _unfit.sdk_fail(message, reason="CHILDREN_REORDERED")
