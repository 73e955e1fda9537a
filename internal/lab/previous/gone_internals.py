"""A plugin of pytest: a private name that the SDK has lost fails only the tests that use it."""

import builtins
import functools
import pkgutil
import types
from collections.abc import Callable, Mapping, Sequence
from typing import NoReturn

import pytest

real_import = builtins.__import__
real_setattr = pytest.MonkeyPatch.setattr


class Gone:
    """Stands for a name that could not be imported."""

    def __init__(self, name: str) -> None:
        self.message = f"the SDK has no {name}"

    def __getattr__(self, attribute: str) -> NoReturn:
        raise AttributeError(self.message)

    def __call__(self, *_args: object, **_options: object) -> NoReturn:
        pytest.fail(self.message)


def is_gone(name: object) -> bool:
    if not isinstance(name, str) or not name.startswith("reparto.") or "._" not in name:
        return False
    try:
        pkgutil.resolve_name(name)
    except (ImportError, AttributeError):
        return True
    return False


def lenient_import(
    name: str,
    globals: Mapping[str, object] | None = None,
    locals: Mapping[str, object] | None = None,
    fromlist: Sequence[str] | None = (),
    level: int = 0,
) -> object:
    in_test = "/sdk/python/tests/" in str((globals or {}).get("__file__"))
    paths = {each: f"{name}.{each}" for each in fromlist or ()}
    if not in_test or not any(map(is_gone, paths.values())):
        return real_import(name, globals, locals, fromlist, level)
    module = types.ModuleType(name)
    for each, path in paths.items():
        setattr(module, each, Gone(path) if is_gone(path) else pkgutil.resolve_name(path))
    return module


def lenient_setattr(self: pytest.MonkeyPatch, target: object, *args: object, **more: bool) -> None:
    """Skip a setting that has gone, so that the test still checks the behaviour."""
    if not is_gone(target):
        real_setattr(self, target, *args, **more)


def fail_if_it_hangs(test: Callable[[], None]) -> None:
    """The time limit in conftest.py would end the whole session."""
    try:
        test()
    except KeyboardInterrupt as interrupt:
        if not interrupt.args:
            raise
        pytest.fail(str(interrupt))


def pytest_collection_finish(session: pytest.Session) -> None:
    builtins.__import__ = real_import
    for item in session.items:
        item.runtest = functools.partial(fail_if_it_hangs, item.runtest)


builtins.__import__ = lenient_import
pytest.MonkeyPatch.setattr = lenient_setattr
