"""The entries of a journal, and the records in which the balancer stores them.

This is a stored format: extend it with new letters, or give it another version.

A record is "P", the version 1 as a byte, and the JSON `[first, entries, changes]`. Entries are
numbered from 0. `entries` replaces all from the number `first` on, so a repeat changes nothing, and
a record that begins at 0 needs no earlier one. `changes` may be absent, and has pairs of an earlier
number and its new entry. An entry is null once it is dropped, and otherwise `[key, fields]`, or
only its key if all fields have their defaults. `_LETTERS` has the names of the fields.
"""

import base64
import enum
import hashlib
import json
import zlib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

#: The limit of the balancer for all records of a task, and what it adds for each.
MAX_BYTES, RECORD_OVERHEAD = 768 << 10, 8

_HEAD = b"P\x01"
_LONGEST_NAME = 12  # bytes; a key has a digest in place of a longer one


class Kind(str, enum.Enum):
    """The first letter of a key."""

    STEP = "s"
    SLEEP = "z"
    START = "b"
    CALL = "c"
    WAIT = "w"
    RECEIVE = "r"
    CHECKPOINT = "k"
    CURSOR = "u"  # a checkpoint that the handler has read; see `cursor_key`


class Event(str, enum.Enum):
    ENDED = "e"  # the call has returned or raised
    CANCELLED = "c"
    MADE = "m"  # a timer or I/O has prompted the call, while others were open
    FORGOTTEN = "f"  # it had failed, and the calls after it may depend on its new outcome


@dataclass(eq=False, slots=True)
class Entry:
    """One thing that has happened to a call."""

    key: str
    #: The key of the step whose function has made the call; empty for the handler.
    scope: str = ""
    event: Event = Event.ENDED
    #: Other branches existed, so the handler may have acted on the order.
    raced: bool = True
    #: From `descriptions.describe`. None for an error that a replay gets anyway, as a child's.
    error: dict[str, Any] | None = None
    #: Whole seconds that the timer behind a MADE or CANCELLED may have run.
    patience: int = 0
    #: The key of the failure that the cancellation has followed.
    cause: str = ""
    #: The keys of the handler's next call after the failure, and of the next but for checkpoints.
    then: str = ""
    next_call: str = ""
    #: Another step, a child or a receive has followed the failure.
    acted: bool = False
    #: A sleep or a checkpoint has.
    paused: bool = False
    #: The handler has since replaced a checkpoint that it had read before the failure.
    moved: bool = False
    #: The name of the step, if the balancer is told of this failure.
    reported: str = ""
    #: The handler needs more than a copy of the error, so the function must raise it again.
    rerun: bool = False
    #: The function has succeeded instead.
    reversed: bool = False
    #: The failure has stayed when an attempt failed.
    old: bool = False
    #: It came after a failure that is forgotten, so its call may come later now, or never.
    follows_change: bool = False
    #: The key of the sleep that was over before this wait for children. That is no failure.
    timeout: str = ""
    #: The step's options have let another try follow the failure.
    retried: bool = False
    #: The number of the durable sleep before that try; 0 for none.
    pause: int = 0
    #: Its place in the journal; not a field of the record.
    number: int = -1

    @property
    def failed(self) -> bool:
        return self.error is not None or self.event is Event.CANCELLED

    @property
    def handled(self) -> bool:
        return self.acted or self.paused

    @property
    def matters(self) -> bool:
        """Whether a replay needs it also if no other entry follows."""
        decided = self.failed or bool(self.timeout)
        return decided or self.raced and self.event is not Event.FORGOTTEN


_LETTERS = {  # release 0.5.0 also writes "h", and those up to 0.11.0 write "b"
    "s": "scope",
    "v": "event",
    "r": "raced",
    "e": "error",
    "p": "patience",
    "c": "cause",
    "t": "then",
    "a": "acted",
    "j": "next_call",
    "q": "paused",
    "m": "moved",
    "f": "reported",
    "u": "rerun",
    "x": "reversed",
    "o": "old",
    "g": "follows_change",
    "l": "timeout",
    "n": "retried",
    "z": "pause",
}
_DEFAULTS = Entry("")


def key_of(kind: Kind, name: str) -> str:
    encoded = name.encode()
    if len(encoded) > _LONGEST_NAME:
        name = base64.b64encode(hashlib.sha256(encoded).digest()[:9]).decode()
    return kind + name


def cursor_key(name: str, value: bytes) -> str:
    """Return the letter, eight digits for the new value, and the key of the checkpoint.

    A worker of release 0.5.0 needs it in `then`, to let a poller get past its failure.
    """
    return Kind.CURSOR + f"{zlib.crc32(value):08x}" + key_of(Kind.CHECKPOINT, name)


def without_value(key: str) -> str:
    return key[9:] if key.startswith(Kind.CURSOR) else key


def encode(
    first: int, entries: Iterable[Entry | None], changes: Iterable[tuple[int, Entry | None]] = ()
) -> bytes:
    parts: list[object] = [first, [_written(entry) for entry in entries]]
    if pairs := [[number, _written(entry)] for number, entry in changes]:
        parts.append(pairs)
    text = json.dumps(parts, separators=(",", ":"), ensure_ascii=False)
    return _HEAD + text.encode(errors="surrogatepass")


def decode(records: Sequence[bytes]) -> list[Entry | None]:
    """Return the entries by their numbers. Raise ValueError for records of another format."""
    restarts = (i for i, record in enumerate(records) if record.startswith(_HEAD + b"[0,"))
    entries: list[Entry | None] = []
    for record in records[max(restarts, default=0) :]:
        if not record.startswith(_HEAD):
            raise ValueError(f"a record begins with {record[:2]!r}")
        try:
            _apply(entries, *json.loads(record[len(_HEAD) :]))
        except (TypeError, LookupError, AttributeError, RecursionError) as error:
            raise ValueError(f"a record is malformed: {error}") from None
    for number, entry in enumerate(entries):
        if entry:
            entry.number = number
    return entries


def _apply(entries: list[Entry | None], first: int, added: Any, changes: Any = ()) -> None:
    if not 0 <= first <= MAX_BYTES:
        raise ValueError(f"a record begins at entry {first}")
    entries += [None] * (first - len(entries))  # records may be missing
    entries[first:] = map(_read, added)
    for number, entry in changes:
        entries[number] = _read(entry)


def _written(entry: Entry | None) -> object:
    if entry is None:
        return None
    fields = {
        letter: value
        for letter, name in _LETTERS.items()
        if (value := getattr(entry, name)) != getattr(_DEFAULTS, name)
    }
    if entry.next_call == entry.then:
        fields.pop("j", None)
    return [entry.key, fields] if fields else entry.key


def _read(written: Any) -> Entry | None:
    if written is None:
        return None
    if isinstance(written, str):
        return Entry(written)
    key, fields = written
    entry = Entry(str(key))
    for letter in fields.keys() & _LETTERS.keys():
        name = _LETTERS[letter]
        kind: Any = dict if name == "error" else type(getattr(_DEFAULTS, name))
        setattr(entry, name, kind(fields[letter]))
    if not entry.next_call and not entry.then.startswith((Kind.CHECKPOINT, Kind.CURSOR)):
        entry.next_call = entry.then
    return entry
