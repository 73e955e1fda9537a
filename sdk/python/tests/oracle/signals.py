"""The inbox of the oracle's balancer: signals with the values 0, 1, 2 and so on arrive for ever.

The even ones have the name "s", and the odd ones "t".
"""

import math

from reparto.v1 import worker_pb2 as pb

INTERVAL = 0.8501  # seconds
NAMES = ["s", "t"]


def microseconds(time):
    return 1 + round(time * 1e6)


class Signals:
    def __init__(self):
        #: The values that each saved receive has taken.
        self.taken = {}
        #: Those of earlier lives.
        self.deleted = set()
        self._ends, self._closed = {}, False

    def oldest(self, names):
        read = self.deleted.union(*self.taken.values())
        value = 0
        while value in read or NAMES[value % 2] not in names:
            value += 1
        return value

    def next_arrival(self, names):
        return math.inf if self._closed else self.oldest(names) * INTERVAL

    def receive(self, receive, now, limit, saved):
        """`limit` is the end of its timeout."""
        names, name = receive.signals or [receive.signal], receive.name
        if name not in self.taken:
            end = now if receive.close_inbox else min(self.next_arrival(names), limit)
            if end > now and not receive.or_none:
                return
            if receive.close_inbox:
                arrived = set(range(int(now / INTERVAL) + 1))
                values = sorted(arrived.difference(self.deleted, *self.taken.values()))
            else:
                values = [self.oldest(names)] * (self.next_arrival(names) <= min(now, limit))
            self._closed |= receive.close_inbox
            self.taken[name], self._ends[name] = values, min(end, now)
        self.add_to(saved, [name])

    def begin_again(self, undelivered):
        self.deleted.update(*(v for name, v in self.taken.items() if name not in undelivered))
        self.taken, self._closed = {}, False

    def add_to(self, message, names):
        for name in names:
            message.steps.add(name=name, received=True, end_us=microseconds(self._ends[name]))
            message.signals.extend(
                pb.Signal(name=NAMES[n % 2], signal_id=str(n), value=b"%d" % n, taken_by=name)
                for n in self.taken[name]
            )
