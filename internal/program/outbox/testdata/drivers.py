"""Installs the outbox and enqueues with each driver, in the database of the first argument."""

import asyncio
import json
import sys

import asyncpg
import psycopg
import psycopg2
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

import reparto
from reparto.testing import TAKE_OUTBOX_SIGNALS_SQL, TAKE_OUTBOX_SQL, FakeSyncClient

url = sys.argv[1].replace("postgres:", "postgresql:")
fake = FakeSyncClient()


def row_of(name: str) -> reparto.OutboxRow:
    return reparto.outbox_row("receipt", b"\0\xff", id=name, key="café")


with Session(create_engine(url)) as session:
    session.execute(text(reparto.outbox_schema()))
    row = row_of("SQLAlchemy")
    session.execute(text(reparto.OUTBOX_SQL_NAMED), row.params)
    session.commit()
    fake.relay(session.execute(text(TAKE_OUTBOX_SQL)))

for driver in psycopg, psycopg2:
    with driver.connect(url) as connection, connection.cursor() as cursor:
        cursor.execute(reparto.outbox_schema(), ())
        row = row_of(driver.__name__)
        cursor.execute(reparto.OUTBOX_SQL, row.args)


async def with_asyncpg() -> None:
    db = await asyncpg.connect(url)
    await db.fetch(reparto.outbox_schema())  # as a prepared statement
    await db.set_type_codec("jsonb", encoder=json.dumps, decoder=json.loads, schema="pg_catalog")
    row = row_of("asyncpg")
    await db.execute(reparto.OUTBOX_SQL_NUMBERED, *row.args)
    await db.execute("SELECT reparto_outbox.enqueue_bytes($1, $2, $3)", *row_of("codec").args)
    signal = reparto.outbox_signal("asyncpg", "año", "paid")
    await db.execute(reparto.OUTBOX_SQL_NUMBERED, *signal.args)
    await db.execute("BEGIN")
    fake.relay(await db.fetch(TAKE_OUTBOX_SQL))
    fake.relay(await db.fetch(TAKE_OUTBOX_SIGNALS_SQL))
    await db.close()


asyncio.run(with_asyncpg())
if fake.get("asyncpg").unread_signals != 1:
    sys.exit("the fake lacks the signal")
sys.stdout.write(" ".join(task.id for task in fake.tasks))
