// Runs the migration of the second argument and enqueues with each driver, in the database of the first.
import { outboxRow, outboxSignal, outboxSql } from "@reparto/sdk";
import { FakeClient, takeOutboxSignalsSql, takeOutboxSql } from "@reparto/sdk/testing";
import knex from "knex";
import pg from "pg";
import postgres from "postgres";

const [url, migration] = process.argv.slice(1);
const rowOf = (id) => outboxRow("receipt", Uint8Array.of(0, 0xff), { id, key: "café" });

const builder = knex({ client: "pg", connection: url });
await builder.transaction(async (tx) => {
  await tx.raw(migration);
  const row = rowOf("Knex");
  await tx.raw("SELECT reparto_outbox.enqueue_bytes(?, ?, ?)", row.args);
});
await builder.destroy();

const sql = postgres(url);
await sql.begin(async (tx) => {
  await tx.unsafe(migration);
  const row = rowOf("postgres.js");
  await tx.unsafe(outboxSql, row.args);
});
await sql.end();

const db = new pg.Client(url);
await db.connect();
const row = rowOf("node-postgres");
await db.query(outboxSql, row.args);
await db.query(outboxSql, outboxSignal(row.id, "año", "paid").args);

const fake = new FakeClient();
await db.query("BEGIN");
await fake.relay((await db.query(takeOutboxSql)).rows);
await fake.relay((await db.query(takeOutboxSignalsSql)).rows);
if ((await fake.get(row.id)).unreadSignals !== 1) throw new Error("the fake lacks the signal");
await db.end();
process.stdout.write(fake.recorded.map((task) => task.id).join(" "));
fake.close();
