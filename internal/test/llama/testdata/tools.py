"""A server of the MCP SDK, at the port in the first argument."""

import sys

from mcp.server.fastmcp import Context, FastMCP
from pydantic import BaseModel

server = FastMCP("tools", host="127.0.0.1", port=int(sys.argv[1]))


class Colour(BaseModel):
    name: str


@server.tool()
def add(a: int, b: int) -> int:
    return a + b


@server.tool()
async def paint(context: Context) -> str:
    """Ask the client while the call's own answer is open."""
    answer = await context.elicit("Which colour?", Colour)
    return answer.data.name if answer.action == "accept" else "none"


server.run("streamable-http")
