"""The web server. Start it with: python3 -m uvicorn wordcount.web:app"""

import dataclasses
import json
from collections.abc import AsyncIterator
from pathlib import Path

from fastapi import FastAPI, HTTPException, UploadFile
from fastapi.responses import FileResponse, StreamingResponse

from reparto import Client, NoVerdict, TaskFailed

from . import functions

MAX_UPLOAD = 1 << 20

app = FastAPI()
client = Client()


@app.on_event("startup")
async def put_schedule() -> None:
    # A deploy must not undo a pause by an operator.
    await client.schedules.put("wordcount-digest", functions.digest, cron="@daily")


@app.get("/")
def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("index.html"))


@app.post("/uploads", status_code=202)
async def upload(file: UploadFile) -> dict[str, str]:
    content = await file.read(MAX_UPLOAD + 1)
    if len(content) > MAX_UPLOAD:
        raise HTTPException(413, "the file exceeds 1 MiB")
    try:
        return {"id": await client.enqueue(functions.split, content.decode())}
    except UnicodeDecodeError:
        raise HTTPException(400, "the file is not text in UTF-8") from None


@app.get("/uploads/{id}/events")
async def events(id: str) -> StreamingResponse:
    """Stream the progress and then the report. After a reload, the page gets all of it again."""
    try:
        known = (await client.get(id)).function == functions.split.name
    except NoVerdict as error:
        if error.reason not in ("TASK_NOT_FOUND", "TASK_ID"):
            # The browser tries again after an empty stream, but not after a status other than 200.
            return StreamingResponse(iter(()), media_type="text/event-stream")
        known = False
    if not known:
        raise HTTPException(404, "there is no such upload")
    return StreamingResponse(follow(id), media_type="text/event-stream")


async def follow(id: str) -> AsyncIterator[str]:
    try:
        async for item in client.output(id, kinds="progress"):
            yield event("progress", percent=0, message=item.text)
        plan = await client.wait(id, returns=functions.split)
        done, total = 0, len(plan.parts)
        async for _ in client.as_completed(plan.parts):
            done += 1
            yield event("progress", percent=100 * done // total, message=f"{done} of {total} parts")
        report = await client.wait(plan.report, returns=functions.merge)
        yield event("report", **dataclasses.asdict(report))
    except (TaskFailed, NoVerdict) as error:
        yield event("failed", message=error.message)


def event(name: str, **fields: object) -> str:
    return f"event: {name}\ndata: {json.dumps(fields)}\n\n"
