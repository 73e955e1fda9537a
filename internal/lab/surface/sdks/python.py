"""Prints the public API of the package reparto on the path, as facts for the command surface."""

import ast
import enum
import importlib
import inspect
import pkgutil
import re
import sys
import textwrap
from collections.abc import Iterator
from typing import Any

# Special methods that callers use through syntax.
SPECIAL = re.compile(r"__(init|call|a?enter|a?exit|a?iter|a?next|await|getitem|len)__")


def public(name: str) -> bool:
    return not name.startswith("_") or SPECIAL.fullmatch(name) is not None


def keywords(function: Any, annotation: object) -> tuple[set[str], set[str]]:
    """Return the keys that `**options: Unpack[...]` takes, and those that it needs."""
    named = re.search(r"Unpack\[([\w.]+)\]", str(annotation))
    if not named:
        return {"**"}, set()
    options = eval(named[1], vars(sys.modules[function.__module__]))
    return set(options.__annotations__), set(options.__required_keys__)


def describe_function(path: str, function: Any) -> Iterator[str]:
    yield f"{path} {'is awaited' if inspect.iscoroutinefunction(function) else 'is called'}"
    for position, p in enumerate(inspect.signature(function).parameters.values()):
        if p.name in ("self", "cls"):
            continue
        if p.kind is p.VAR_POSITIONAL:
            yield f"{path} takes *"
        elif p.kind is p.VAR_KEYWORD:
            taken, needed = keywords(function, p.annotation)
            yield from (f"{path} takes {key}=" for key in taken)
            yield from (f"! {path} needs {key}" for key in needed)
        else:
            name = p.name if p.kind is not p.POSITIONAL_ONLY else f"argument {position}"
            if p.kind is not p.POSITIONAL_ONLY:
                yield f"{path} takes {name}="
            if p.kind is not p.KEYWORD_ONLY:
                yield f"{path} takes {name} at position {position}"
            if p.default is p.empty:
                yield f"! {path} needs {name}"
            else:
                default = re.sub(r" at 0x\w+", "", repr(p.default))
                yield f"{path}: {name} defaults to {default}"


def attributes(cls: type) -> Iterator[str]:
    """Yield the attributes that a class declares, or that its methods set."""
    yield from vars(cls).get("__annotations__", {})
    try:
        source = textwrap.dedent(inspect.getsource(cls))
    except OSError:  # the class was made by a call
        return
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store):
            if isinstance(node.value, ast.Name) and node.value.id == "self":
                yield node.attr


def describe_class(path: str, cls: type) -> Iterator[str]:
    yield from (f"{path} is a {base.__name__}" for base in cls.__mro__[1:] if public(base.__name__))
    if issubclass(cls, enum.Enum):
        yield from (f"{path}.{name} is {m.value!r}" for name, m in cls.__members__.items())
        return
    yield from (f"! {path} needs {key}" for key in getattr(cls, "__required_keys__", ()))
    for base in (b for b in cls.__mro__ if b.__module__.split(".")[0] == "reparto"):
        yield from (f"{path}.{name}" for name in attributes(base) if public(name))
        for name in filter(public, vars(base)):
            member = inspect.getattr_static(cls, name)
            yield f"{path}.{name}"
            if isinstance(member, (staticmethod, classmethod)):
                yield f"{path}.{name} needs no instance"
                member = member.__func__
            if inspect.isfunction(member):
                yield from describe_function(f"{path}.{name}", member)


def describe_module(name: str) -> Iterator[str]:
    module = importlib.import_module(name)
    own = [n for n, v in vars(module).items() if getattr(v, "__module__", None) == name]
    for member in getattr(module, "__all__", filter(public, own)):
        path, value = f"{name}.{member}", getattr(module, member)
        yield path
        if inspect.isclass(value):
            yield from describe_class(path, value)
        elif inspect.isfunction(value):
            yield from describe_function(path, value)


def main() -> None:
    inside = pkgutil.iter_modules(importlib.import_module("reparto").__path__)
    # The package v1 is generated from the contract, which has a check of its own. The others
    # import packages that this Python lacks; .ci/frameworks runs programs that use them.
    apart = "v1", "django", "sentry", "openai_agents"
    modules = ["reparto"] + [
        f"reparto.{m.name}" for m in inside if public(m.name) and m.name not in apart
    ]
    print("\n".join(sorted({fact for name in modules for fact in describe_module(name)})))


if __name__ == "__main__":
    main()
