"""Runs the Python code of the guides for TestGuides."""

import contextlib
import importlib
import inspect
import json
import os
from collections.abc import Awaitable, Callable
from datetime import datetime
from typing import Any

from reparto import Client, TaskFailed, Worker

control = Client(os.environ["GUIDES_CONTROL"])


def own(name: str) -> Callable[..., Awaitable[Any]]:
    """Return a stand-in for a function of the reader, which the test answers."""

    async def ask(*args: object, **named: object) -> object:
        call = json.dumps({"name": name, "args": [*args, *named.values()]}, default=str)
        try:
            return json.loads(await control.submit("own", call))
        except TaskFailed as error:
            raise ConnectionError(error.message) from None

    return ask


class Session:
    """The open page."""

    async def open(self, request: dict[str, Any]) -> None:
        os.environ["REPARTO_BALANCER"] = request["address"]
        self.page = importlib.import_module(request["name"] + ".page")
        self.resources = contextlib.AsyncExitStack()
        await self.resources.enter_async_context(self.page.client)

    async def work(self) -> None:
        await self.resources.enter_async_context(self.page.worker)

    async def call(self, request: dict[str, Any]) -> str:
        function = getattr(self.page, request["name"])
        parameters = inspect.signature(function).parameters.values()
        args = [
            datetime.fromisoformat(arg) if parameter.annotation is datetime else arg
            for parameter, arg in zip(parameters, request.get("args", []), strict=True)
        ]
        result = function(*args)
        return json.dumps(await result if inspect.isawaitable(result) else result)

    async def close(self) -> None:
        await self.resources.aclose()


if __name__ == "__main__":
    session, worker = Session(), Worker(os.environ["GUIDES_CONTROL"])
    for method in "open", "work", "call", "close":
        worker.task(method)(getattr(session, method))
    worker.run()
