"""Finds out which arguments a handler takes, also behind decorators."""

import contextlib
import dis
import functools
import inspect
import types
from collections.abc import Iterator
from dataclasses import dataclass, replace
from inspect import Parameter, Signature
from typing import Any

from .context import Context


@dataclass(frozen=True)
class Convention:
    """How to call a handler.

    Attributes:
        payload: The parameter for the payload, if there is one.
        hidden: The handler shows only *args, which may stand for a payload.
        opaque: Nothing is known of what these are for.
        wrapped: The function behind a decorator that does not use functools.wraps, if it is known.
        inner: The convention of that function.
    """

    takes_context: bool
    payload: Parameter | None
    hidden: bool = False
    opaque: bool = False
    wrapped: Any = None
    inner: "Convention | None" = None


def convention_of(function: Any, name: str) -> Convention:
    """Raise TypeError if the function is unfit."""
    declared = inspect.signature(function)  # that of the function behind functools.wraps
    inner, wrapper = _convention(declared), _wrapper_signature(function)
    if wrapper and not (inner and _passes_on(wrapper, inner)):
        return _convention_of_wrapper(wrapper, declared, name)
    if not inner:
        raise _unfit(name, declared)
    if not inner.payload and _uses_variadic(body_of(function), declared):
        return _convention_behind(function, inner)
    return inner


def body_of(function: Any) -> Any:
    """Return the function behind decorators, partial functions and callable objects."""
    function = inspect.unwrap(function)
    if isinstance(function, functools.partial):
        return body_of(function.func)
    return function if inspect.isroutine(function) else function.__call__


def _convention(signature: Signature) -> Convention | None:
    positional = _positional(signature)
    takes_context = bool(positional) and _is_context(positional[0])
    used = positional[: 1 + takes_context]
    if not _accepts(signature, len(used)):
        return None
    return Convention(takes_context, used[-1] if len(used) > takes_context else None)


def _wrapper_signature(function: Any) -> Signature | None:
    """Return the signature of the outermost decorator that names its parameters."""
    while hasattr(function, "__wrapped__"):
        try:
            signature = inspect.signature(function, follow_wrapped=False)
            if not _variadic(signature):
                return signature
        except ValueError:  # written in C, like functools.lru_cache
            pass
        owner = function.__self__ if inspect.ismethod(function) else None
        function = function.__wrapped__
        if owner is not None:
            function = types.MethodType(function, owner)
    return None


def _passes_on(wrapper: Signature, inner: Convention) -> bool:
    """Report whether a decorator takes the same arguments as its function."""
    adds_context = any(map(_is_context, _positional(wrapper)[:1])) and not inner.takes_context
    return not adds_context and _accepts(wrapper, inner.takes_context + bool(inner.payload))


def _convention_of_wrapper(wrapper: Signature, declared: Signature, name: str) -> Convention:
    """functools.wraps replaces a wrapper's annotations, so the payload's is the function's."""
    if not (outer := _convention(wrapper)):
        raise _unfit(name, wrapper)
    if not outer.payload or outer.payload.name in declared.parameters:
        return outer
    candidates = [each for each in _positional(declared) if not _is_context(each)]
    if len(candidates) == 1:
        return replace(outer, payload=candidates[0])
    if any(each.annotation is not each.empty for each in candidates):
        raise TypeError(
            f"the decorator of {name}{declared} takes {outer.payload.name}: "
            "give the payload the same name in both, so that its type is known"
        )
    return outer


def _uses_variadic(body: Any, signature: Signature) -> bool:
    """Report whether a function has *args and reads them, so that they may stand for a payload."""
    if not (variadic := _variadic(signature)):
        return False
    code = getattr(body, "__code__", None)
    if not code or variadic.name not in code.co_varnames or variadic.name in code.co_cellvars:
        return True
    operands = (each.argval for each in dis.get_instructions(code))
    return any(variadic.name in (x if isinstance(x, tuple) else (x,)) for x in operands)


def _convention_behind(function: Any, shown: Convention) -> Convention:
    """Infer what a wrapper takes from the functions that it holds. It may add arguments itself."""
    found = list(_enclosed(function, set()))
    if len(found) == 1:
        [(wrapped, signature)] = found
        if inspect.ismethod(function) and inspect.isfunction(wrapped):
            signature = inspect.signature(types.MethodType(wrapped, function.__self__))
        inner = _convention(signature)
        if inner and inner.payload and inner.payload is _positional(signature)[-1]:
            return replace(shown, hidden=True, wrapped=wrapped, inner=inner)
    defaults = any(p.default is not p.empty for _, each in found for p in _positional(each))
    return replace(shown, hidden=defaults or not found, opaque=not found)


def _enclosed(wrapper: Any, seen: set[int]) -> Iterator[tuple[Any, Signature]]:
    """Yield the functions that a wrapper holds, also through further wrappers."""
    for inner in _held(wrapper):
        if not callable(inner) or inspect.isclass(inner) or id(inner) in seen:
            continue
        seen.add(id(inner))
        try:
            signature = inspect.signature(inner)
        except (ValueError, TypeError):  # written in C
            continue
        if _uses_variadic(body_of(inner), signature):
            yield from _enclosed(inner, seen)
        else:
            yield inner, signature


def _held(wrapper: Any) -> Iterator[Any]:
    wrapper = inspect.unwrap(wrapper)
    if isinstance(wrapper, functools.partial):
        yield from (wrapper.func, *wrapper.args, *wrapper.keywords.values())
    elif not inspect.isroutine(wrapper):
        yield from getattr(wrapper, "__dict__", {}).values()
    for cell in getattr(wrapper, "__closure__", None) or ():
        with contextlib.suppress(ValueError):  # not assigned yet
            yield cell.cell_contents


def _positional(signature: Signature) -> list[Parameter]:
    return [each for each in signature.parameters.values() if each.kind < each.VAR_POSITIONAL]


def _variadic(signature: Signature) -> Parameter | None:
    return next((p for p in signature.parameters.values() if p.kind is p.VAR_POSITIONAL), None)


def _accepts(signature: Signature, arguments: int) -> bool:
    try:
        signature.bind(*range(arguments))
        return True
    except TypeError:
        return False


def _is_context(parameter: Parameter) -> bool:
    if parameter.annotation is parameter.empty:
        return parameter.name.lstrip("_") in ("ctx", "context")
    return parameter.annotation in (Context, "Context", "reparto.Context")


def _unfit(name: str, signature: Signature) -> TypeError:
    return TypeError(
        f"the handler {name}{signature} must take (payload) or "
        "(ctx: Context, payload): put several values into a dataclass"
    )
