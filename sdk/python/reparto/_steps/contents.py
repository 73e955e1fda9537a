"""Notices that the name of a child stands for other content than at its start; see Input.digest."""

import hashlib
import itertools
from collections import deque
from collections.abc import Callable, Iterator, Sequence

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
        self._names: dict[int, str] = {}  # of one child of earlier attempts with each digest
        self._displaced: dict[int, str] = {}  # those whose names have met other content

    def add(self, name: str, digest: int, is_new: bool = False) -> None:
        """A new child proves no swap: it may share a timestamp with the calls of older ones."""
        self._digests[name] = digest
        if digest and not is_new:
            self._names.setdefault(digest, name)

    def check(self, name: str, digest: int) -> None:
        """Raise Fail if one child would get the result of another."""
        own = self._digests.get(name)
        if not digest or own in (0, digest):
            return
        if other := (self._displaced if own is None else self._names).get(digest):
            raise reordered(f"the child {quote(name)} now has the payload of {quote(other)}")
        if own:
            self._displaced[own] = name
            self._on_change(name)

    def match(self, name: str, digests: Sequence[int], is_free: Callable[[str], bool]) -> list[str]:
        """Return the name of a child for each item of a list.

        `is_free` reports whether the list may use a name beyond its own length.
        """
        own = [f"{name}/{i}" for i in range(len(digests))]
        further = (f"{name}/{i}" for i in itertools.count(len(own)))
        existing = [each for each in own if each in self._digests]
        existing += filter(is_free, itertools.takewhile(self._digests.__contains__, further))
        by_digest: dict[int, deque[str]] = {}
        for each in existing:
            by_digest.setdefault(self._digests[each], deque()).append(each)
        if 0 in by_digest or 0 in digests:
            return own
        found = [names.popleft() if (names := by_digest.get(each)) else "" for each in digests]
        if all(match in ("", default) for match, default in zip(found, own, strict=True)):
            self._note_changes(own, digests)
            return own
        spare = self._unused(name, len(own), is_free)
        return [match or next(spare) for match in found]

    def check_rematch(self, name: str, started: Sequence[str], digests: Sequence[int]) -> None:
        """Raise Fail if an item has two children: it came late to light that it had one."""
        wanted, matched = set(digests), set(self.match(name, digests, lambda _: True))
        for child in started:
            if child not in matched and self._digests.get(child) in wanted:
                why = "an attempt has ended while it started them, and an item now has two children"
                raise reordered(f"the items of {quote(name)} have changed their order: {why}")

    def _note_changes(self, names: Sequence[str], digests: Sequence[int]) -> None:
        pairs = zip(names, digests, strict=True)
        if changed := next(
            (n for n, digest in pairs if self._digests.get(n, digest) != digest), ""
        ):
            self._on_change(changed)

    def _unused(self, name: str, length: int, is_free: Callable[[str], bool]) -> Iterator[str]:
        for i in itertools.count():
            if (each := f"{name}/{i}") not in self._digests and (i < length or is_free(each)):
                yield each


def reordered(what: str) -> Fail:
    message = f"{what}: compute the list inside a step, or sort it"
    return Fail(message, reason="CHILDREN_REORDERED")
