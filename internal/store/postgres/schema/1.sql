-- The tables of several balancers. PostgreSQL is a journal of their tasks and no queue:
-- queues are in the balancers' memory, and rows are found by primary key.

-- A journal is a set of tasks that one balancer holds. epoch counts its holders.
CREATE TABLE reparto.journal (
	id          int GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	name        text NOT NULL, -- of the balancer that created it
	epoch       bigint NOT NULL,
	beat        bigint NOT NULL, -- rises while a balancer holds the journal
	holder      bigint, -- a random number of the process, which is also its session lock; NULL: none
	holder_name text NOT NULL,
	address     text NOT NULL,
	build       text NOT NULL,
	since       timestamptz NOT NULL,
	tasks       bigint NOT NULL DEFAULT -1 -- approximate number of unfinished tasks
) WITH (fillfactor = 50);

-- Unfinished tasks. record, messages and metadata are encoded by the balancer. state is 0
-- only within the transaction that stores a task which has already finished.
CREATE TABLE reparto.task (
	id       text COLLATE "C" PRIMARY KEY,
	journal  int NOT NULL,
	function text NOT NULL,
	owner    bytea NOT NULL,
	state    smallint NOT NULL,
	record   bytea NOT NULL,
	messages bytea, -- long messages of attempts
	payload  bytea,
	metadata bytea
) WITH (fillfactor = 80, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 20000, autovacuum_vacuum_cost_delay = 0);
ALTER TABLE reparto.task ALTER payload SET STORAGE EXTERNAL;
-- The other collation, which sorts alike, keeps the server from looking up IDs in this index.
-- It would have to read all of it, which seems cheap after a vacuum of a nearly empty table.
CREATE INDEX task_journal ON reparto.task (journal, id COLLATE "POSIX");

-- Finished tasks. A partition is dropped after its day. What is kept for longer than there
-- are partitions is in the default one, under the day infinity, and is deleted by row.
CREATE TABLE reparto.outcome (
	id        text COLLATE "C" NOT NULL,
	journal   int NOT NULL,
	function  text NOT NULL,
	owner     bytea NOT NULL,
	state     smallint NOT NULL,
	forget_at timestamptz NOT NULL,
	drop_on   date NOT NULL,
	record    bytea NOT NULL,
	messages  bytea,
	payload   bytea,
	metadata  bytea,
	result    bytea
) PARTITION BY RANGE (drop_on);
ALTER TABLE reparto.outcome ALTER payload SET STORAGE EXTERNAL;
ALTER TABLE reparto.outcome ALTER result SET STORAGE EXTERNAL;
CREATE INDEX outcome_id ON reparto.outcome (id);
CREATE TABLE reparto.outcome_rest PARTITION OF reparto.outcome DEFAULT;
CREATE INDEX outcome_rest_forget_at ON reparto.outcome_rest (forget_at);
CREATE INDEX outcome_rest_stray ON reparto.outcome_rest (drop_on) WHERE drop_on <> 'infinity';

-- drop_on returns the partition of an outcome. There are partitions for 8 days: more would
-- make it slower to find a task by its ID, which may be in any.
CREATE FUNCTION reparto.drop_on(forget_at timestamptz) RETURNS date LANGUAGE sql STABLE AS $$
	SELECT CASE WHEN (forget_at AT TIME ZONE 'UTC')::date BETWEEN (now() AT TIME ZONE 'UTC')::date AND (now() AT TIME ZONE 'UTC')::date + 7
		THEN (forget_at AT TIME ZONE 'UTC')::date ELSE 'infinity' END
$$;

CREATE TABLE reparto.setting (
	kind smallint,
	name bytea,
	body bytea NOT NULL,
	PRIMARY KEY (kind, name)
);

-- Messages to the holder of a journal.
CREATE TABLE reparto.mail (
	id      bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	journal int NOT NULL,
	kind    smallint NOT NULL,
	body    bytea NOT NULL
);

-- fence fails unless all journals still have these epochs, and keeps other balancers from
-- adopting them until the transaction ends. 1919250549 is the class of these locks.
CREATE FUNCTION reparto.fence(journals int[], epochs bigint[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	locked bool; -- an assignment costs less than PERFORM, which starts a query
BEGIN
	FOR i IN 1 .. coalesce(cardinality(journals), 0) LOOP
		locked := pg_advisory_xact_lock_shared(1919250549, journals[i]) IS NOT NULL;
		PERFORM FROM reparto.journal WHERE id = journals[i] AND epoch = epochs[i];
		IF NOT FOUND THEN
			RAISE EXCEPTION 'another balancer has adopted a journal' USING ERRCODE = 'RP001';
		END IF;
	END LOOP;
END $$;
