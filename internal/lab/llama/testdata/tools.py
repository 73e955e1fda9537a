"""A server of the MCP SDK, at the port in the first argument. A second argument is its name."""

import sys
from collections import Counter

from mcp.server.fastmcp import Context, FastMCP
from pydantic import BaseModel

name = sys.argv[2] if len(sys.argv) > 2 else "tools"
server = FastMCP(name, host="127.0.0.1", port=int(sys.argv[1]))
visits = Counter()


class Colour(BaseModel):
    name: str


@server.tool()
def add(a: int, b: int) -> int:
    return a + b


@server.tool()
def visit(context: Context) -> dict[str, str | int]:
    """Count the calls of this session."""
    visits[context.session] += 1
    return {"server": name, "visits": visits[context.session]}


@server.tool()
async def paint(context: Context) -> str:
    """Ask the client while the call's own answer is open."""
    answer = await context.elicit("Which colour?", Colour)
    return answer.data.name if answer.action == "accept" else "none"


server.run("streamable-http")
