"""Makes gRPC and asyncio work where threads are greenlets, or refuses to start there."""

import asyncio
import functools
import sys
import weakref
from typing import Any


def prepare() -> None:
    """Call it before starting an event loop or opening a channel. It may raise RuntimeError."""
    if (eventlet := sys.modules.get("eventlet.patcher")) and eventlet.is_monkey_patched("thread"):
        raise RuntimeError("gRPC hangs under eventlet: use gevent, or the balancer's HTTP port")
    if not (monkey := sys.modules.get("gevent.monkey")):
        return
    if has_greenlets():
        _adapt_to_gevent()
    elif monkey.is_module_patched("selectors"):
        raise RuntimeError(
            "asyncio hangs if gevent patches select but not threads: "
            "call monkey.patch_all() without thread=False"
        )


def has_greenlets() -> bool:
    """Report whether gevent has made threads greenlets."""
    monkey = sys.modules.get("gevent.monkey")
    return bool(monkey and monkey.is_module_patched("threading"))


@functools.cache
def _adapt_to_gevent() -> None:
    import greenlet
    from grpc.experimental.gevent import init_gevent

    init_gevent()  # otherwise a greenlet that waits for gRPC blocks all others
    if uwsgi := sys.modules.get("uwsgi"):
        _let_uwsgi_exit(uwsgi)

    # asyncio records the running loop for each real thread. All greenlets would see ours, so that
    # no second one could start, and Django would refuse to use its database.
    loops: weakref.WeakKeyDictionary[Any, Any] = weakref.WeakKeyDictionary()

    def on_switch(event: str, greenlets: tuple[Any, Any]) -> None:
        origin, target = greenlets
        if loop := asyncio._get_running_loop():
            loops[origin] = loop
        asyncio._set_running_loop(loops.pop(target, None))
        if earlier:
            earlier(event, greenlets)

    earlier = greenlet.settrace(on_switch)


def _let_uwsgi_exit(uwsgi: Any) -> None:
    """Under gevent, uWSGI skips `atexit`. A thread of gRPC then keeps the process from ending."""
    from grpc._cython import cygrpc

    earlier = getattr(uwsgi, "atexit", None)

    def at_exit() -> None:
        try:
            if earlier:
                earlier()
        finally:
            if end_thread := getattr(cygrpc, "shutdown_await_next_greenlet", None):
                end_thread()

    uwsgi.atexit = at_exit
