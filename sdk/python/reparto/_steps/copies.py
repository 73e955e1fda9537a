"""Makes the copy of an error from its description, without an import or a constructor."""

import contextlib
import functools
import inspect
import sys
import types
from collections.abc import Callable
from typing import Any, NoReturn

from .. import _lost_classes
from .._raised import attribute
from .._text import clip
from . import nested
from .descriptions import LEFT_OUT, SAVED, class_name, describe, is_harmless


class Copy:
    """The copy is `error`."""

    def __init__(self, saved: dict[str, Any]) -> None:
        # By their ids, its errors and parts with the names that they lack; None if unknown.
        self._gaps: dict[int, tuple[object, list[str] | None]] = {}
        self.error = self._error(saved)
        self._saved = saved
        self._class_name = name = saved.get("classes", [""])[0]
        found = _classes_named(name)
        self.class_is_loaded = bool(found)
        #: An `except` that has matched the original certainly matches it.
        self.has_class = len(found) == 1 and class_name(type(self.error)) == name

    def class_is_loaded_now(self) -> bool:
        return bool(_classes_named(self._class_name))

    def class_is_lost(self) -> bool:
        """Report whether today's code lacks the error's own class, which shows a deploy."""
        return _is_lost(self._saved)

    def has_lost_a_class(self) -> bool:
        """Like `class_is_lost`, but its bases count too, and so do its causes and members."""
        return _has_lost_a_class(self._saved)

    def explains(self, error: BaseException) -> bool:
        """Report whether an AttributeError comes from the read of what only the original had."""
        if not (gap := self._gaps.get(id(attribute(error, "obj")))):
            return False
        (owner, lacks), name = gap, str(attribute(error, "name"))
        return lacks is None or name in lacks or hasattr(owner.__class__, name)

    def _error(self, saved: dict[str, Any]) -> BaseException:
        module, _, variable = saved.get("global", "").partition(":")
        sentinel = getattr(sys.modules.get(module), "__dict__", {}).get(variable)
        if isinstance(sentinel, BaseException):  # by now, it may hold the error of another task
            if describe(sentinel) | {"global": saved["global"]} == saved:
                return sentinel
        for name in saved.get("classes", ()):
            own_name = saved["classes"][0]
            for kind in _classes_named(name)[-1:]:
                with contextlib.suppress(Exception):
                    if name == own_name and not hasattr(kind, "__del__"):
                        return _checked(self._instance(kind, saved), saved)
                with contextlib.suppress(Exception):  # a class of an extension may refuse this too
                    names = frozenset([*saved.get("fields", ()), *saved.get("lacks", ())])
                    error = self._instance(_harmless_subclass(kind, own_name, names), saved)
                    vars(error)[SAVED] = saved
                    return error
        return Exception(saved.get("text", ""))

    def _instance(self, kind: type, saved: dict[str, Any]) -> BaseException:
        args = [self._read(each, None) for each in saved.get("args", [saved["text"]])]
        error = _blank(kind, args, [self._error(each) for each in saved.get("members", ())])
        lacks = saved.get("lacks", None if "lossy" in saved else [])
        loaded = kind.__bases__[0] if SAVED in vars(kind) else kind  # see `_harmless_subclass`
        self._fill(error, saved, lacks if class_name(loaded) == saved["classes"][0] else None)
        if "cause" in saved:
            BaseException.__setattr__(error, "__cause__", self._error(saved["cause"]))
        return error

    def _fill(self, owner: object, saved: dict[str, Any], lacks: list[str] | None) -> None:
        for name, written in saved.get("fields", {}).items():
            try:
                value = self._read(written, owner)
            except Exception:  # its class is not loaded
                lacks = None if lacks is None else [*lacks, name]
                continue
            if isinstance(slot := getattr(type(owner), name, None), types.MemberDescriptorType):
                slot.__set__(owner, value)
            else:
                vars(owner)[name] = value
        self._gaps[id(owner)] = owner, lacks

    def _read(self, written: Any, owner: object) -> Any:
        if isinstance(written, list):
            return [self._read(item, owner) for item in written]
        if not isinstance(written, dict):
            return self._part({"class": "", "text": written}) if written == LEFT_OUT else written
        if not nested.names_class(written):
            return {key: self._read(item, owner) for key, item in written.items()}
        kind, saved = written["$class"], written["value"]
        if kind == "part":
            return self._part(saved)
        if kind == "error":
            return self._error(saved)
        return owner if kind == "self" else nested.read(written, is_harmless)

    def _part(self, saved: dict[str, Any]) -> object:
        part: object = _Part(saved)
        lacks = None if part.__class__ is _Part else saved.get("lacks")
        if lacks == [] and not hasattr(part.__class__, "__del__"):
            with contextlib.suppress(TypeError):  # the class of an extension refuses it
                part = object.__new__(part.__class__)
        self._fill(part, saved, lacks)
        return part


class _Part:
    """Stands for an object that lacks fields. The methods of its class work on the others."""

    __slots__ = "__saved", "__misses", "__dict__"

    def __init__(self, saved: dict[str, Any]) -> None:
        self.__saved, self.__misses = saved, 0

    @property  # type: ignore[misc]  # for isinstance
    def __class__(self) -> type:
        with contextlib.suppress(TypeError):
            return nested.find_class(self.__saved["class"])
        return _Part

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") or name in self.__saved.get("lacks", [name]):
            self.__miss(name)
        member: Any = inspect.getattr_static(self.__class__, name, _Absent(name))
        if isinstance(member, property) and member.fget:
            return self.__borrow(name, member.fget)
        if isinstance(member, types.FunctionType):
            return functools.partial(self.__borrow, name, member)
        if isinstance(member, _Absent):
            _refuse(self, name)
        return self.__miss(name) if hasattr(member, "__get__") else member

    def __bool__(self) -> bool:
        own = getattr(self.__class__, "__bool__", None)  # a failed response of requests is false
        return own in (None, _Part.__bool__) or bool(self.__borrow("__bool__", own))

    def __operate(self, *args: object) -> NoReturn:
        self.__miss("__class__")  # a name that the original had

    __getitem__ = __len__ = __int__ = __float__ = __lt__ = __le__ = __gt__ = __ge__ = __operate

    def __repr__(self) -> str:
        return str(self.__saved.get("text", f"<copy of {self.__saved['class']}>"))

    def __str__(self) -> str:
        with contextlib.suppress(Exception):
            if self.__class__ is not _Part:
                return str(self.__borrow("__str__", self.__class__.__str__))
        return repr(self)

    def __reduce_ex__(self, protocol: object) -> Any:
        return _Part, (self.__saved,), vars(self)

    def __borrow(self, name: str, method: Any, /, *args: Any, **kwargs: Any) -> Any:
        misses = self.__misses
        try:
            return method(self, *args, **kwargs)
        except Exception:
            if misses == self.__misses:
                raise
        self.__miss(name)

    def __miss(self, name: str) -> NoReturn:
        self.__misses += 1
        _refuse(self, name)


class _Absent:
    """Hides an attribute of a base class, so that only the instance's own counts."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, owner: object, kind: type) -> NoReturn:
        _refuse(owner, self._name)


def _refuse(owner: object, name: str) -> NoReturn:
    message = f"the copy of a {owner.__class__.__name__} from an earlier pass has no {name!r}"
    raise AttributeError(message, name=name, obj=owner)


def _checked(error: BaseException, saved: dict[str, Any]) -> BaseException:
    """Raise an exception if the code of an error's class needs more than the copy has."""
    repr(error), bool(error), hasattr(error, "__notes__")
    defaults = [name for name in saved.get("lacks", ()) if hasattr(type(error), name)]
    if defaults or not clip(str(error), 4096).startswith(saved["text"]):
        raise ValueError("it differs from the original")
    return error


@functools.lru_cache(maxsize=256)
def _harmless_subclass(kind: type, original: str, fields: frozenset[str]) -> type:
    """It has the name of the original's class, also if `kind` is only a base of that."""
    module, _, qualname = original.rpartition(":")
    short_name = qualname.rpartition(".")[2]

    def get(self: object, name: str) -> object:
        with contextlib.suppress(Exception):
            if own := getattr(kind, "__getattr__", None):
                return own(self, name)
        _refuse(self, name)

    members: dict[str, Callable[..., object] | _Absent | str] = {
        **{name: _Absent(name) for name in fields},
        "__module__": module or "builtins",
        "__qualname__": qualname,
        "__getattribute__": object.__getattribute__,
        "__getattr__": get,
        "__str__": lambda self: vars(self)[SAVED]["text"],
        "__repr__": lambda self: f"{short_name}({str(self)!r})",
        "__reduce__": lambda self: (_unpickle, (vars(self)[SAVED],)),
        "__bool__": lambda self: True,
        "__del__": lambda self: None,
        SAVED: "",
    }
    return type(short_name, (kind,), members)


def _unpickle(saved: dict[str, Any]) -> BaseException:
    return Copy(saved).error


def _classes_named(name: str) -> list[type]:
    """Return the loaded classes with this name, the newest last. A function may define many."""
    with contextlib.suppress(TypeError):
        kind = nested.find_class(name if ":" in name else f"builtins:{name}")
        return [kind] if issubclass(kind, BaseException) else []
    found, waiting = {}, [BaseException]
    for kind in waiting:
        waiting += type.__subclasses__(kind)
        if class_name(kind) == name and SAVED not in vars(kind):
            found[id(kind)] = kind
    return list(found.values())


def _is_lost(saved: dict[str, Any]) -> bool:
    name = saved.get("classes", [""])[0]
    return not _classes_named(name) and _lost_classes.is_lost(name, saved.get("origin", ""))


def _has_lost_a_class(saved: dict[str, Any]) -> bool:
    names = saved.get("classes", [""])
    loaded = [set(map(class_name, kind.__mro__)) for kind in _classes_named(names[0])]
    has_lost_base = len(loaded) == 1 and not loaded[0].issuperset(names[1:])
    inner = [*saved.get("members", ()), *([saved["cause"]] if "cause" in saved else [])]
    return has_lost_base or _is_lost(saved) or any(map(_has_lost_a_class, inner))


def _blank(kind: type, args: list[Any], members: list[BaseException]) -> BaseException:
    if members:
        args.append(members)
    natives: list[Any] = [each for each in kind.__mro__ if inspect.isbuiltin(each.__new__)]
    for native in natives:  # only the one that has the class's layout accepts it
        with contextlib.suppress(TypeError):
            error: BaseException = native.__new__(kind, *(args if members else ()))
            BaseException.__init__(error, *args)
            return error
    raise TypeError(f"can't copy a {kind.__name__}")
