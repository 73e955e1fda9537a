"""A whole worker. Usage: worker.py [ADDRESS]"""

import logging
import sys

from reparto import Context, Fail, Worker

logging.basicConfig(level=logging.INFO)
worker = Worker(sys.argv[1] if len(sys.argv) > 1 else "localhost:9090")


@worker.task("sum")
async def add(numbers: str) -> str:
    try:
        return str(sum(int(n) for n in numbers.split(",")))
    except ValueError as error:  # with this reason, bad input does not count against the worker
        raise Fail(str(error), reason="INVALID_PAYLOAD") from None


@worker.task("sum.slow", threads=4)  # a plain def runs in a thread, so it may block
def add_slowly(ctx: Context, numbers: list[int]) -> int:
    ctx.sleep(0.1)
    return sum(numbers)


worker.run()  # until Ctrl-C
