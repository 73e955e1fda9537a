"""Describes an error for the journal. This is a stored format, which release 0.5.0 reads too.

A description has the names of the error's `classes`, the nearest first, and its `text`; where they
exist, its `args`, its `fields`, its `cause`, a group's `members`, and the `global` variable that
holds it. If something was left out it is `lossy`, and `lacks` has the names of such fields. Its
class may have an `origin`; see `_lost_classes`.

Values are in the format of `nested`, with three more classes: "error" has a description, "self" is
the error itself, and "part" is another object, with its `class`, `fields` and `lacks`.
Arguments have only the first, and not within a list.
"""

import contextlib
import enum
import json
import re
import sys
import traceback
import types
from collections.abc import Collection
from typing import Any

from .. import _lost_classes
from .._raised import attribute, is_a, members_of, text_of
from .._text import clip
from . import nested

#: The field in which a copy may keep its description.
SAVED = "_reparto_description"

#: Stands for an argument or an item of a dict that was left out.
LEFT_OUT = "<not saved>"

_VALUE_BYTES = 1024  # of one plain argument or field
_TOTAL_BYTES = 3072  # of all these in one error, with its causes and members
_MOST_ARGS, _MOST_FIELDS = 16, 64
_MOST_ERRORS = 8  # in one description

#: The fields that a copy leaves out, in the form of `_spelling`. The manual lists them.
_SECRETS = {
    *("header", "headers", "hdrs", "httpheaders", "rawheaders"),
    *("requestheaders", "responseheaders"),
    *("initialmetadata", "trailingmetadata", "cookie", "cookies", "setcookie"),
    *("password", "passwd", "secret", "clientsecret", "credentials", "auth", "authorization"),
    *("apikey", "accesstoken", "refreshtoken", "privatekey"),
    *("dsn", "connstring", "connectionstring"),
    *("requestbody", "requestbodyvalues", "requestdata", "requestpayload"),
}
#: Of a field with such a name, only the method and the URL are kept.
_REQUESTS = "request", "req", "requestoptions"
_URL_SECRETS = re.compile(r"(?<=//)[^/]*@|[?#].*")


def describe(error: BaseException, *, brief: bool = False) -> dict[str, Any]:
    """`brief` leaves out parts and long texts, for a journal that is filling up."""
    return _Describer(brief).describe(error, origins=True)


def class_name(kind: type) -> str:
    return nested.class_name(kind).removeprefix("builtins:")


def is_harmless(kind: type) -> bool:
    """Report whether reading a value of this class runs no constructor of the application."""
    standard = kind.__module__.partition(".")[0] in sys.stdlib_module_names
    return issubclass(kind, enum.Enum) or standard and not issubclass(kind, BaseException)


class _Describer:
    def __init__(self, brief: bool) -> None:
        self._brief, self._text_bytes = brief, 512 if brief else 2048
        self._bytes, self._errors = _TOTAL_BYTES, _MOST_ERRORS  # that are left
        self._lossy = False

    def describe(self, error: BaseException, origins: bool = False) -> dict[str, Any]:
        self._errors -= 1
        if SAVED in vars(type(error)):
            return dict(vars(error)[SAVED])
        kinds = [kind for kind in type(error).__mro__ if issubclass(kind, BaseException)]
        last = next(i for i, kind in enumerate(kinds) if kind.__module__ == "builtins")
        saved: dict[str, Any] = {"classes": [class_name(kind) for kind in kinds[: last + 1]]}
        # A global is recognized by its whole description, which must be the same in all releases.
        variable = _global_name(error)
        origins = origins and not variable
        if origins and (origin := _lost_classes.origin_of(type(error))):
            saved["origin"] = origin
        saved["text"] = clip(text := text_of(error), self._text_bytes)
        args = attribute(error, "args")
        args = args if type(args) is tuple else ()
        if members := members_of(error):
            saved["args"] = [clip(text_of(attribute(error, "message")), self._text_bytes)]
            saved["members"] = [self.describe(members[0], origins)]
            saved["members"] += [self.describe(e, origins) for e in members[1:] if self._errors > 0]
        self._add_fields(saved, error, "")
        if is_a(cause := attribute(error, "__cause__"), BaseException) and self._errors > 0:
            saved["cause"] = self.describe(cause, origins)
        if not members and [arg if type(arg) is str else None for arg in args] != [text]:
            saved["args"] = [self._argument(arg) for arg in args[:_MOST_ARGS]]
        if variable:
            saved["global"] = variable
        if self._lossy:
            saved["lossy"] = True
        else:
            saved.pop("lacks", None)
        return saved

    def _argument(self, value: Any) -> object:
        with contextlib.suppress(Exception):
            if is_a(value, BaseException):
                return self._errors_in(value, None)
            return self._plain(value)
        self._lossy = True
        if type(value) is not str or self._bytes < 512:
            return LEFT_OUT
        self._bytes -= 512
        return clip(value, 512)

    def _add_fields(self, saved: dict[str, Any], owner: object, role: str) -> None:
        """`role` is the name of the field that holds a part; empty for an error."""
        fields: dict[str, object] = {}
        found = _fields_of(owner)
        if role == "response" and "_content" in found:  # httpx would take it from the headers
            found["encoding"] = attribute(owner, "encoding")
        allowed = [name for name in found if _may_keep(name, role)][:_MOST_FIELDS]
        for name in allowed:
            with contextlib.suppress(Exception):
                fields[name] = self._field(name, found[name], owner, role)
        for name in () if self._brief else allowed:  # plain fields get the room first
            if name not in fields and (not role or name.strip("_") in ("request", "url")):
                with contextlib.suppress(Exception):
                    fields[name] = self._part(found[name], name.strip("_"))
        lacks = [name for name in found if name not in fields]
        self._lossy |= bool(lacks)
        if fields:
            saved["fields"] = fields
        if len(lacks) <= _MOST_FIELDS:  # otherwise it may lack any name
            saved["lacks"] = lacks

    def _field(self, name: str, value: Any, owner: object, role: str) -> object:
        if role and name == "url" and is_a(value, str):
            value = _URL_SECRETS.sub("", value)
        elif name == "_info" and hasattr(value, "error_field"):
            # psycopg reads `diag` from this result of libpq, or from such a dict.
            value = {code: text for code in b"SVCMDHstcdn" if (text := value.error_field(code))}
        with contextlib.suppress(Exception):
            return self._errors_in(value, None if role else owner)
        return self._plain(value, name)

    def _errors_in(self, value: Any, error: object) -> object:
        """Write an error, or a short list or dict of errors."""
        if value is error is not None:
            return {"$class": "self", "value": None}
        if is_a(value, BaseException) and self._errors > 0:
            return {"$class": "error", "value": self.describe(value)}
        if type(value) is list and len(value) <= _MOST_ERRORS:
            return [self._errors_in(item, error) for item in value]
        if (
            type(value) is dict
            and len(value) <= _MOST_ERRORS
            and all(type(key) is str for key in value)
        ):
            return {key: self._errors_in(item, error) for key, item in value.items()}
        raise ValueError("it is no error")

    def _plain(self, value: object, name: str = "") -> object:
        written = nested.write(_without_secrets(value, name), is_harmless)
        if (size := len(json.dumps(written))) > min(_VALUE_BYTES, self._bytes):
            raise ValueError("it is too large")
        self._bytes -= size + 16  # for its name
        return written

    def _part(self, value: Any, role: str) -> object:
        self._lossy = True
        if is_a(value, Collection, BaseException, type) or callable(value) or self._bytes < 64:
            raise ValueError("its fields can't stand for it")
        self._bytes -= 64
        saved: dict[str, Any] = {"class": nested.class_name(type(value))}
        if role == "url":
            saved["text"] = clip(_URL_SECRETS.sub("", str(value)), 512)
        elif not hasattr(type(value), "__del__"):  # a file or a connection
            self._add_fields(saved, value, role or "_")
        return {"$class": "part", "value": saved}


def _spelling(name: str) -> str:
    return name.lower().replace("_", "").replace("-", "")


def _may_keep(name: str, role: str) -> bool:
    if _spelling(role) in _REQUESTS:
        return name in ("method", "url")
    if role and name.startswith("_"):
        return role == "response" and name in ("_content", "_request")
    return _spelling(name) not in _SECRETS


def _without_secrets(value: Any, name: str) -> object:
    if type(value) in (list, tuple):
        return type(value)(_without_secrets(item, name) for item in value)
    if not is_a(value, dict):
        return value
    kept = value.copy()
    for key, item in value.items():
        if _may_keep(str(key), name if _spelling(name) in _REQUESTS else ""):
            kept[key] = _without_secrets(item, str(key))
        else:
            kept[key] = item and LEFT_OUT
    return kept


def _fields_of(owner: Any) -> dict[str, Any]:
    """Include those that are not in __dict__, such as the errno of an OSError."""
    fields = {}
    for kind in type(owner).__mro__:
        for name, slot in vars(kind).items():
            if isinstance(slot, types.MemberDescriptorType) and name not in vars(BaseException):
                value = attribute(owner, name)
                if kind.__module__ != "builtins" or value is not None and not members_of(owner):
                    fields[name] = value
    if is_a(owner, AttributeError):
        fields.pop("obj", None)  # it may be anything, such as the settings
    return fields | dict(attribute(owner, "__dict__") or {})


def _global_name(error: BaseException) -> str:
    """Return the name of a sentinel: a variable of the module that has raised it or its class."""
    frames = [frame for frame, _ in traceback.walk_tb(attribute(error, "__traceback__"))]
    for module in type(error).__module__, *(f.f_globals.get("__name__", "") for f in frames[-1:]):
        for name, value in list(getattr(sys.modules.get(module), "__dict__", {}).items()):
            if value is error:
                return f"{module}:{name}"
    return ""
