"""Stands for a value that a run has not saved."""

from collections.abc import Callable
from typing import Any, NoReturn


class Lost:
    """Any use of it calls `fail`. So a run that does not need the value goes on."""

    def __init__(self, fail: Callable[[], NoReturn]) -> None:
        object.__setattr__(self, "fail", fail)

    def _use(self, *args: Any, **kwargs: Any) -> NoReturn:
        fail: Callable[[], NoReturn] = object.__getattribute__(self, "fail")
        fail()

    __getattribute__ = __setattr__ = __call__ = __repr__ = __eq__ = __hash__ = _use
    __getitem__ = __setitem__ = __delitem__ = __iter__ = __next__ = __len__ = __aiter__ = _use
    __enter__ = __exit__ = __aenter__ = __aexit__ = __await__ = _use
    __add__ = __radd__ = __sub__ = __rsub__ = __mul__ = __rmul__ = __lt__ = __gt__ = _use
