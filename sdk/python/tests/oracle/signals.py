"""The inbox of the oracle's balancer: signals with the values 0, 1, 2 and so on arrive for ever."""

from reparto.v1 import worker_pb2 as pb

INTERVAL = 1.7  # seconds


class Signals:
    def __init__(self):
        #: The values that each saved receive has taken.
        self.taken = {}
        self._next, self._closed = 0, False

    def next_arrival(self):
        return float("inf") if self._closed else self._next * INTERVAL

    def receive(self, receive, now, saved):
        if receive.name not in self.taken:
            values = []
            while self.next_arrival() <= now and (receive.close_inbox or not values):
                values.append(self._next)
                self._next += 1
            self._closed |= receive.close_inbox
            if not (values or receive.or_none or receive.close_inbox):
                return
            self.taken[receive.name] = values
        self.add_to(saved, [receive.name])

    def add_to(self, message, names):
        for name in names:
            message.steps.add(name=name, received=True)
            message.signals.extend(
                pb.Signal(name="s", signal_id=str(n), value=b"%d" % n, taken_by=name)
                for n in self.taken[name]
            )
