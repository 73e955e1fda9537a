"""An order with an approval. It needs a balancer: $REPARTO_BALANCER or localhost.

It prints the command that approves the order, and waits. Add `--fail REJECTED` in place of `yes` to
reject it.
"""

import asyncio
from dataclasses import dataclass

from reparto import ChildFailed, Client, Context, Worker

worker = Worker()


@dataclass
class Order:
    item: str
    quantity: int


def price(order: Order) -> int:
    return 20 * order.quantity


def mail(question: str, id: str) -> None:
    print(f"{question} To approve: reparto answer {id} yes", flush=True)


@worker.job("order")
async def place(ctx: Context, order: Order) -> str:
    amount = await ctx.step("price", lambda: price(order))
    ask = await ctx.start("ask", "approve", amount, manual=True, time_to_live="72h")
    await ctx.step("mail", lambda: mail(f"Pay {amount} EUR?", ask.id))
    try:
        await ask.result()  # occupies no slot
    except ChildFailed as error:  # rejected or expired
        return f"not ordered: {error.reason}"
    return await ctx.call("pay", pay, amount)


@worker.job("pay")
async def pay(amount: int) -> str:
    return f"paid {amount} EUR"


async def main() -> None:
    async with worker, Client() as client:
        print(await client.run(place, Order("lamp", 2)))


if __name__ == "__main__":
    asyncio.run(main())
