"""An import that continues at its cursor. It needs a balancer: $REPARTO_BALANCER or localhost."""

import asyncio

from reparto import Client, Context, Worker

worker = Worker()
outages = {200}


def fetch(source: str, offset: int) -> list[str]:
    """Stand in for an API with 350 rows, which fails once."""
    if offset in outages:
        outages.remove(offset)
        raise ConnectionError(f"{source} is down")
    return [f"{source}-{n}" for n in range(offset, min(offset + 100, 350))]


def upsert(rows: list[str]) -> None:
    print(f"stored {rows[0]} to {rows[-1]}")


@worker.task("import", retry_on=ConnectionError)
def import_rows(ctx: Context, source: str) -> int:
    cursor: int = ctx.saved("cursor", 0)
    while rows := fetch(source, cursor):
        upsert(rows)  # after a crash, one page may come twice
        cursor += len(rows)
        ctx.sync.checkpoint("cursor", cursor)
    return cursor


async def main() -> None:
    async with worker, Client() as client:
        print("imported", await client.run(import_rows, "crm"))


if __name__ == "__main__":
    asyncio.run(main())
