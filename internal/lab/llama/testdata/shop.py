"""A FastAPI application with redirects, pages, a login and uploads."""

import hashlib
from collections.abc import AsyncIterator
from typing import Annotated

from fastapi import FastAPI, Header, HTTPException, Request, Response, UploadFile
from fastapi.responses import StreamingResponse
from starlette.types import ASGIApp, Receive, Scope, Send

PAGES = 3

shop = FastAPI()


@shop.post("/items/", status_code=201)
def add(item: dict[str, str], request: Request, response: Response) -> dict[str, str]:
    response.headers["Location"] = str(request.url_for("show", name=item["name"]))
    return item


@shop.get("/items/{name}")
def show(name: str, request: Request) -> dict[str, str]:
    return {"name": name, "url": str(request.url_for("show", name=name))}


@shop.get("/list")
def pages(request: Request, response: Response, page: int = 1) -> list[int]:
    if page < PAGES:
        response.headers["Link"] = f'<{request.url_for("pages")}?page={page + 1}>; rel="next"'
    return [page]


@shop.post("/private")
def private(x_key: Annotated[str, Header()] = "") -> None:
    raise HTTPException(401, f"{x_key!r} is no key", {"WWW-Authenticate": 'Bearer realm="shop"'})


@shop.post("/files")
async def store(file: UploadFile) -> str:
    return hashlib.sha256(await file.read()).hexdigest()


@shop.get("/events")
def events() -> StreamingResponse:
    async def lines() -> AsyncIterator[str]:
        for number in range(3):
            yield f"data: {number}\n\n"

    headers = {"RateLimit-Policy": "10;w=1"}
    return StreamingResponse(lines(), media_type="text/event-stream", headers=headers)


def behind_proxy(inner: ASGIApp) -> ASGIApp:
    """Apply the two headers that Uvicorn does not read."""

    async def outer(scope: Scope, receive: Receive, send: Send) -> None:
        headers = dict(scope.get("headers", []))
        if host := headers.get(b"x-forwarded-host"):
            others = [pair for pair in scope["headers"] if pair[0] != b"host"]
            scope["headers"] = [(b"host", host), *others]
            scope["root_path"] = headers[b"x-forwarded-prefix"].decode()
            scope["path"] = scope["root_path"] + scope["path"]
        await inner(scope, receive, send)

    return outer


public_shop = behind_proxy(shop)
