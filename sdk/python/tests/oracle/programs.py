"""Random handlers, as trees, and two interpreters: for an async def, and for a plain one.

A node gets the decisions that have led to it, and returns these with its own.
"""

import asyncio
import contextvars
import itertools
import random
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial

from reparto import ChildFailed, StepTimeout, WaitTimeout

from .signals import NAMES
from .world import TRIES, Down, Outage

_PLAIN_WAITS = "call sleep fan_out tries patient listen either undo fallbacks batch".split()
_WAITS = [*_PLAIN_WAITS, "approval", "limited_step", "first_wait", "first_signal"]
_PLAIN = "seq seq catch catch flag cleanup collect nested pool".split()
_ASYNC = "seq catch catch flag cleanup collect nested gather settle race race limited".split()
_TIMED = ["wait_for"]
_UNSEEN = ["shielded", "watched"]  # their timeouts cancel no call
if sys.version_info >= (3, 11):
    _ASYNC += ["group", "group"]
    _TIMED += ["timeout"]
ALWAYS = range(1, 10**6)


@dataclass
class Node:
    name: str
    kind: str
    parts: list = field(default_factory=list)
    fails: object = ()  # the tries of a step that fail
    gap: float = 0  # seconds of ordinary awaiting before it
    timed: bool = False  # it is within a timeout

    def walk(self):
        yield self
        for part in self.parts:
            yield from part.walk()


def generate(seed, plain=False):
    rng, numbers = random.Random(seed), itertools.count()

    # A timeout that cancels no call repeats only if no other runs beside it.
    timeouts = list(_UNSEEN if seed % 3 == 0 else _TIMED)

    def flaky():
        return Node(f"n{next(numbers)}", "step", fails=rng.choice([(), [1], [1]]))

    def node(depth, timed):
        """Within a timeout it has neither waits nor gaps: a replay can't repeat their times."""
        made = Node(f"n{next(numbers)}", "step")
        made.gap = 0 if timed else rng.choice([0, 0, 0, 0, 0.00413, 0.2517])
        made.timed = timed
        if depth and rng.randrange(4):
            untimed = [] if timed else ["first"]  # a timeout would not reach its calls
            made.kind = rng.choice(_PLAIN if plain else _ASYNC + timeouts * 2 + untimed)
            if made.kind in _UNSEEN:
                timeouts.clear()
            inner = [timed or made.kind in _TIMED + _UNSEEN] + [timed] * rng.randint(1, 2)
            made.parts = [node(depth - 1, each) for each in inner]
        elif not timed and rng.randrange(2) == 0:
            made.kind = rng.choice(_PLAIN_WAITS if plain else _WAITS)
            made.fails = rng.choice([()] * 9 + [ALWAYS])
            if made.kind in ("fallbacks", "batch"):
                made.parts = [flaky() for _ in range(4)]
            if made.kind == "tries":
                made.fails = made.fails or rng.choice([[1], [1], [1, 2], [1, 2, 3]])
        else:
            made.kind = rng.choice(["step"] * 5 + ["loop"])
            made.fails = rng.choice([()] * 14 + [[1]] * 5 + [[1, 2], [1, 2], [2], ALWAYS])
        return made

    last = [
        Node("nap", "sleep"),
        Node("query", "query"),
        Node("end", "close"),
        Node("last", "step"),
    ]
    first = [Node("saga", "saga", [flaky(), flaky()])] * (seed % 2)
    return Node("top", "seq", [*first, node(3, False), node(2, False), *last])


def is_expected(error):
    """A copy must have the class and the fields of the error."""
    if members := getattr(error, "exceptions", None):
        return all(map(is_expected, members))
    is_down = isinstance(error, Down) and (error.code, str(error)) == (503, f"{error.name} is down")
    return is_down or isinstance(error, ChildFailed | ConnectionError | asyncio.TimeoutError)


def _joined(seen, results):
    errors = [each for each in results if isinstance(each, BaseException)]
    for error in errors:
        if not isinstance(error, Exception):
            raise error
    if errors:
        raise errors[0]
    return {name: choice for each in [seen, *results] for name, choice in each.items()}


async def _first_of(calls):
    """Return the name and the value of the call that wins, and cancel the others."""
    names = {asyncio.ensure_future(call): name for name, call in calls.items()}
    try:
        done, _ = await asyncio.wait(names, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in names:
            task.cancel()
    return next((name, task.result()) for task, name in names.items() if task in done)


class _Interpreter:
    """Its generators serve both kinds of handlers: they yield what an async def would await."""

    def __init__(self, ctx, world):
        self.ctx, self.world = ctx, world

    def _end(self, node, number):
        if number in node.fails:
            raise Down(node.name, code=503)
        self.world.end_step(self.ctx, node.name)

    def _prepare(self, name, node, seen):
        self.world.reasons[name] = seen
        self.world.failing_children.update([name] if node.fails else [])

    def saga(self, node, seen):
        return self._drive(self._saga(node, seen))

    def _saga(self, node, seen):
        """It has a bug in its `except`, and a deploy adds a step there."""
        try:
            yield self.step(node.parts[0], seen)
        except Down as error:
            seen = seen | {node.name: error.response.status}
            if self.ctx.attempt > 1:
                yield self.step(Node(f"{node.name}/deployed", "step"), seen)
            yield self.step(node.parts[1], seen)
            if self.world.outages > 1:
                self.world.outages -= 1
                raise Outage("a bug")  # noqa: B904 (a bug has no cause)
            return seen
        return seen | {node.name: "charged"}

    def fallbacks(self, node, seen):
        return self._drive(self._fallbacks(node, seen))

    def _fallbacks(self, node, seen):
        """It pays each person in one of two ways, and keeps all errors in one list."""
        errors = []
        for ways in node.parts[:2], node.parts[2:]:
            for way in ways:
                try:
                    yield self.step(way, seen)
                    seen = seen | {way.name: "paid"}
                    break
                except Down as error:
                    errors.append(error)
                    seen = seen | {way.name: "refused"}
            else:
                raise errors[-1]
        return seen

    def batch(self, node, seen):
        return self.ctx.step(node.name, lambda: self._drive(self._batch(node, seen)))

    def _batch(self, node, seen):
        """A retry repeats its items, but not the decision before them."""
        choice, *items = node.parts
        try:
            yield self.ctx.step(choice.name, lambda: self._effect(choice, seen))
            seen = seen | {choice.name: "taken"}
        except Down:
            seen = seen | {choice.name: "refused"}
        failed = 0
        for item in items:
            effect = partial(self._effect, item, seen)
            try:
                yield self.ctx.step(item.name, effect, decision=False)
            except Down:
                failed += 1
        if failed:
            raise ConnectionError(f"{failed} have failed")
        return seen


class Async(_Interpreter):
    async def run(self, node, seen):
        if node.gap:
            await asyncio.sleep(node.gap)
        return await getattr(self, node.kind)(node, seen) or seen

    async def _drive(self, calls):
        error = None
        while True:
            try:
                call, error = calls.throw(error) if error else next(calls), None
            except StopIteration as end:
                return end.value
            try:
                await call
            except Down as raised:
                error = raised

    def _tasks(self, node, seen):
        return [asyncio.ensure_future(self.run(part, seen)) for part in node.parts]

    async def step(self, node, seen):
        await self.ctx.step(node.name, lambda: self._effect(node, seen))

    async def _effect(self, node, seen):
        number = self.world.begin_step(self.ctx, node.name, seen)
        await asyncio.sleep(self.world.random.choice([0, 0.01, 0.1, 0.1, 0.7, 1.6]))
        self._end(node, number)

    async def limited_step(self, node, seen):
        try:
            await self.ctx.step(node.name, lambda: self._effect(node, seen), timeout=0.05003)
        except StepTimeout:
            await self.step(Node(f"{node.name}/else", "step"), seen := seen | {node.name: "late"})
            return seen
        return seen | {node.name: "in time"}

    async def tries(self, node, seen):
        async def effect():
            try:
                await self._effect(node, seen)
            except Down:
                self.world.fail_try(node.name)
                raise

        backoff = self.world.random.choice([0.1, 5])
        await self.ctx.step(node.name, effect, attempts=TRIES, backoff=backoff)

    async def patient(self, node, seen):
        self._prepare(node.name, node, seen)
        child = await self.ctx.start(node.name, "child")
        for turn in range(2):
            try:
                await child.result(timeout=0.2)
                if not turn:
                    self.world.came_first(node.name, [node.name, f"{node.name}~timeout"])
                return seen | {f"{node.name}/{turn}": "in time"}
            except WaitTimeout:
                seen = seen | {f"{node.name}/{turn}": "late"}
                await self.step(Node(f"{node.name}/remind/{turn}", "step"), seen)
        return seen

    async def listen(self, node, seen):
        self.world.reasons[node.name] = seen
        timeout = self.world.random.choice([None, 0.3, 1])
        try:
            values = [await self.ctx.receive(node.name, "s", timeout=timeout, returns=int)]
        except WaitTimeout:
            values = []
        return seen | {node.name: self.world.received(node.name, values)}

    async def either(self, node, seen):
        self.world.reasons[node.name] = seen
        signal = await self.ctx.receive(node.name, NAMES)
        return seen | {node.name: self.world.received(node.name, [signal.value(int)])}

    async def first_signal(self, node, seen):
        names = {f"{node.name}/{signal}": signal for signal in NAMES}
        calls = {name: self.ctx.receive(name, each, returns=int) for name, each in names.items()}
        winner, value = await _first_of(calls)
        if len(names.keys() & self.world.signals.taken) > 1:
            self.world.faults.append(f"the loser of {node.name} has taken a signal")
        return seen | {node.name: self.world.received(winner, [value])}

    async def first_wait(self, node, seen):
        child, long, short = (f"{node.name}/{each}" for each in ("child", "long", "short"))
        calls = {
            long: self.ctx.sleep_durably(long, 0.6),
            child: self.ctx.call(child, "child"),
            short: self.ctx.sleep_durably(short, 0.2),
        }
        winner, _ = await _first_of(calls)
        self.world.came_first(winner, list(calls))
        return seen | {node.name: winner}

    async def close(self, node, seen):
        values = [each.value(int) for each in await self.ctx.close_inbox(node.name)]
        return seen | {node.name: self.world.received(node.name, values)}

    async def undo(self, node, seen):
        self._prepare(node.name, node, seen)
        await self.ctx.on_abort(node.name, "child")

    async def query(self, node, seen):
        self.world.query()

    async def loop(self, node, seen):
        try:
            await self.step(node, seen)
        except Down:
            await asyncio.sleep(0)
            await self.step(node, seen := seen | {f"{node.name}/try": "second"})
            return seen
        return seen | {f"{node.name}/try": "first"}

    async def call(self, node, seen):
        self._prepare(node.name, node, seen)
        await self.ctx.call(node.name, "child")

    async def sleep(self, node, seen):
        await self.ctx.sleep_durably(node.name, self.world.random.choice([0.05, 0.5, 90]))

    async def fan_out(self, node, seen):
        self._prepare(f"{node.name}/1", node, seen)
        children = await self.ctx.start_all(node.name, "child", range(3))
        winner = await self.ctx.wait_any(f"{node.name}/any", children)
        self.world.came_first(winner.name, [child.name for child in children])
        await self.ctx.wait_all(children)
        return seen | {node.name: winner.name}

    async def approval(self, node, seen):
        async def ask():
            await asyncio.sleep(0.3)
            await self.ctx.step(f"{node.name}/mail", lambda: self.world.answered.add(child.name))

        self._prepare(node.name, node, seen)
        child = await self.ctx.start(node.name, "approve", manual=True)
        await asyncio.gather(ask(), child.result())

    async def seq(self, node, seen):
        for part in node.parts:
            seen = await self.run(part, seen)
        return seen

    async def catch(self, node, seen):
        try:
            return await self.run(node.parts[0], seen) | {node.name: "passed"}
        except Exception as error:
            if not is_expected(error):
                raise
            return await self.run(node.parts[1], seen | {node.name: "caught"})

    async def flag(self, node, seen):
        try:
            return await self.run(node.parts[0], seen) | {node.name: "passed"}
        except Exception as error:
            if not is_expected(error):
                raise
        return await self.run(node.parts[1], seen | {node.name: "caught"})

    async def cleanup(self, node, seen):
        try:
            return await self.run(node.parts[0], seen)
        finally:
            await asyncio.sleep(0 if node.timed else 0.02031)
            await self.step(Node(node.name, "step"), seen)

    async def collect(self, node, seen):
        results = []
        for part in node.parts:
            try:
                results.append(await self.run(part, seen))
            except Down as error:
                results.append(error)
        return _joined(seen, results)

    async def nested(self, node, seen):
        async def function():
            try:
                return await self.seq(node, seen)
            except Exception:
                self.world.excuse_loops(each.name for each in node.walk())
                raise

        return await self.ctx.step(node.name, function)

    async def gather(self, node, seen):
        return _joined(seen, await asyncio.gather(*self._tasks(node, seen)))

    async def settle(self, node, seen):
        results = await asyncio.gather(*self._tasks(node, seen), return_exceptions=True)
        return _joined(seen, results)

    async def limited(self, node, seen):
        async def branch(part):
            async with semaphore:
                return await self.run(part, seen)

        semaphore = asyncio.Semaphore(len(node.parts) - 1)
        return _joined(seen, await asyncio.gather(*map(branch, node.parts)))

    async def group(self, node, seen):
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(self.run(part, seen)) for part in node.parts[1:]]
            own = await self.run(node.parts[0], seen)
        return _joined(own, [task.result() for task in tasks])

    async def race(self, node, seen):
        tasks = self._tasks(node, seen)
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
        winner = next(i for i, task in enumerate(tasks) if task in done)
        return tasks[winner].result() | {node.name: winner}

    async def first(self, node, seen):
        """The losers continue."""

        async def branch(number, part):
            return await self.run(part, seen) | {node.name: number}

        tasks = [asyncio.ensure_future(branch(*each)) for each in enumerate(node.parts)]
        return await next(iter(asyncio.as_completed(tasks)))

    async def wait_for(self, node, seen):
        return await self._or_else(
            asyncio.wait_for(self.run(node.parts[0], seen), 0.55007), node, seen
        )

    async def shielded(self, node, seen):
        try:
            shielded = asyncio.shield(self.run(node.parts[0], seen))
            return await asyncio.wait_for(shielded, 1.25011) | {node.name: "in time"}
        except asyncio.TimeoutError:
            return await self._escalate(node, seen | {node.name: "late"})

    async def watched(self, node, seen):
        task = asyncio.ensure_future(self.run(node.parts[0], seen))
        if (await asyncio.wait([task], timeout=0.45013))[0]:
            return task.result() | {node.name: "in time"}
        return await self._escalate(node, seen | {node.name: "late"})

    async def _escalate(self, node, seen):
        """Only a call that follows at once tells the journal of such a timeout."""
        await self.step(Node(node.name, "step"), seen)
        return await self.run(node.parts[1], seen)

    async def timeout(self, node, seen):
        async def limited():
            async with asyncio.timeout(1.35003):
                return await self.run(node.parts[0], seen)

        return await self._or_else(limited(), node, seen)

    async def _or_else(self, first, node, seen):
        try:
            return await first | {node.name: "in time"}
        except asyncio.TimeoutError:
            return await self.run(node.parts[1], seen | {node.name: "late"})


class Plain(_Interpreter):
    def run(self, node, seen):
        return getattr(self, node.kind)(node, seen) or seen

    def _drive(self, calls):
        try:
            while True:
                next(calls)
        except StopIteration as end:
            return end.value

    def step(self, node, seen):
        self.ctx.step(node.name, lambda: self._effect(node, seen))

    def _effect(self, node, seen):
        self._end(node, self.world.begin_step(self.ctx, node.name, seen))

    def tries(self, node, seen):
        def effect():
            try:
                self._effect(node, seen)
            except Down:
                self.world.fail_try(node.name)
                raise

        backoff = self.world.random.choice([0.1, 5])
        self.ctx.step(node.name, effect, attempts=TRIES, backoff=backoff)

    def patient(self, node, seen):
        self._prepare(node.name, node, seen)
        child = self.ctx.start(node.name, "child")
        for turn in range(2):
            try:
                child.result(timeout=0.2)
                return seen | {f"{node.name}/{turn}": "in time"}
            except WaitTimeout:
                seen = seen | {f"{node.name}/{turn}": "late"}
                self.step(Node(f"{node.name}/remind/{turn}", "step"), seen)
        return seen

    def listen(self, node, seen):
        self.world.reasons[node.name] = seen
        timeout = self.world.random.choice([None, 0.3, 1])
        try:
            values = [self.ctx.receive(node.name, "s", timeout=timeout, returns=int)]
        except WaitTimeout:
            values = []
        return seen | {node.name: self.world.received(node.name, values)}

    def either(self, node, seen):
        self.world.reasons[node.name] = seen
        signal = self.ctx.receive(node.name, NAMES)
        return seen | {node.name: self.world.received(node.name, [signal.value(int)])}

    def close(self, node, seen):
        values = [each.value(int) for each in self.ctx.close_inbox(node.name)]
        return seen | {node.name: self.world.received(node.name, values)}

    def undo(self, node, seen):
        self._prepare(node.name, node, seen)
        self.ctx.on_abort(node.name, "child")

    def query(self, node, seen):
        self.world.query()

    def loop(self, node, seen):
        try:
            self.step(node, seen)
        except Down:
            self.step(node, seen := seen | {f"{node.name}/try": "second"})
            return seen
        return seen | {f"{node.name}/try": "first"}

    def call(self, node, seen):
        self._prepare(node.name, node, seen)
        self.ctx.call(node.name, "child")

    def sleep(self, node, seen):
        self.ctx.sleep_durably(node.name, 0.5)

    def fan_out(self, node, seen):
        self._prepare(f"{node.name}/1", node, seen)
        self.ctx.wait_all(self.ctx.start_all(node.name, "child", range(3)))

    def seq(self, node, seen):
        for part in node.parts:
            seen = self.run(part, seen)
        return seen

    def catch(self, node, seen):
        try:
            return self.run(node.parts[0], seen) | {node.name: "passed"}
        except (Down, ChildFailed, ConnectionError):
            return self.run(node.parts[1], seen | {node.name: "caught"})

    def flag(self, node, seen):
        try:
            return self.run(node.parts[0], seen) | {node.name: "passed"}
        except (Down, ChildFailed, ConnectionError):
            seen = seen | {node.name: "caught"}
        return self.run(node.parts[1], seen)

    def cleanup(self, node, seen):
        try:
            return self.run(node.parts[0], seen)
        finally:
            self.step(Node(node.name, "step"), seen)

    def collect(self, node, seen):
        results = []
        for part in node.parts:
            try:
                results.append(self.run(part, seen))
            except Down as error:
                results.append(error)
        return _joined(seen, results)

    def nested(self, node, seen):
        return self.ctx.step(node.name, lambda: self.seq(node, seen))

    def pool(self, node, seen):
        jobs = {}
        with ThreadPoolExecutor(self.world.pool_size) as pool:
            for part in self.world.random.sample(node.parts, len(node.parts)):
                jobs[part.name] = pool.submit(contextvars.copy_context().run, self.run, part, seen)
        futures = [jobs[part.name] for part in node.parts]
        return _joined(seen, [future.exception() or future.result() for future in futures])
