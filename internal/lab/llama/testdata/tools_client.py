"""Use tools.py at the URL in the first argument with the MCP SDK's client, and print results."""

import asyncio
import sys

from mcp import ClientSession
from mcp.client.streamable_http import streamable_http_client
from mcp.types import ElicitResult


async def choose(*_: object) -> ElicitResult:
    return ElicitResult(action="accept", content={"name": "blue"})


async def main() -> None:
    async with (
        streamable_http_client(sys.argv[1]) as (incoming, outgoing, session_id),
        ClientSession(incoming, outgoing, elicitation_callback=choose) as session,
    ):
        print((await session.initialize()).serverInfo.name, "has a session:", bool(session_id()))
        print([tool.name for tool in (await session.list_tools()).tools])
        print((await session.call_tool("add", {"a": 1, "b": 2})).structuredContent)
        print((await session.call_tool("paint")).structuredContent)


asyncio.run(main())
