"""Fits Django's pools of database connections to a worker."""

import logging

from django.db import connections

log = logging.getLogger("reparto")

_DEFAULT_SIZE = 4  # of psycopg_pool


def fit(slots: int) -> None:
    """Let a pool without a chosen size grow to a connection for each slot, and warn of others."""
    for alias in connections:
        options = connections.settings[alias].get("OPTIONS", {})
        if not (given := options.get("pool")) or connections[alias].vendor != "postgresql":
            continue
        pool = {} if given is True else given
        size = pool.get("max_size") or pool.get("min_size")
        if not size and slots > _DEFAULT_SIZE:
            connections[alias].close_pool()  # an import may have opened it
            options["pool"] = {**pool, "max_size": slots}
        elif size and size < slots:
            log.warning(
                "the pool of the database %r has %d connections for %d slots, so tasks wait for "
                "each other, and fail after the pool's timeout: raise max_size, or lower --slots",
                *(alias, size, slots),
            )
