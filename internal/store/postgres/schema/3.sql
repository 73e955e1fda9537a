-- Every statement here is quick on large tables, since all writes wait for this step. The indexes of
-- large tables are built afterwards, beside the writes (package pgindex).
SET LOCAL lock_timeout = 200;

ALTER TABLE reparto.meta ADD indexed bool NOT NULL DEFAULT false; -- all indexes of this step are complete

-- The times of a record, in nanoseconds since 1970. They are NULL if the balancer that wrote the row
-- knows no such columns; the functions below then read them from the record.
ALTER TABLE reparto.task ADD enqueued bigint;
ALTER TABLE reparto.outcome ADD enqueued bigint, ADD finished bigint;

-- The notes of unfinished tasks. Those of a finished one are in its outcome (package pgnotes).
CREATE TABLE reparto.note (
	task text COLLATE "C",
	name text COLLATE "C",
	body bytea NOT NULL,
	PRIMARY KEY (task, name)
) WITH (fillfactor = 70, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 20000, autovacuum_vacuum_cost_delay = 0);
ALTER TABLE reparto.outcome ADD note_names text[], ADD note_bodies bytea[];

-- The index entry of a cold task, and the counts of these tasks (package pgcold).
ALTER TABLE reparto.task ADD shelf bytea, ADD place bigint, ADD seq bigint, ADD wake bigint, ADD bytes bigint;
ALTER TABLE reparto.journal ADD counted bigint; -- the last epoch whose holder has kept both right
CREATE TABLE reparto.shelf (
	journal  int,
	shelf    bytea,
	tasks    bigint NOT NULL,
	bytes    bigint NOT NULL,
	last_seq bigint NOT NULL,
	PRIMARY KEY (journal, shelf)
) WITH (fillfactor = 50);

-- The following functions read a record (package record); pos is an offset in it. Those in SQL are
-- inlined, and so cost little. A string has a length of up to three bytes.
CREATE FUNCTION reparto.after_string(r bytea, pos int) RETURNS int LANGUAGE sql IMMUTABLE AS $$
	SELECT pos + CASE WHEN get_byte(r, pos) < 128 THEN 1 + get_byte(r, pos)
		WHEN get_byte(r, pos + 1) < 128 THEN 2 + get_byte(r, pos) - 128 + get_byte(r, pos + 1) * 128
		ELSE 3 + get_byte(r, pos) - 128 + (get_byte(r, pos + 1) - 128) * 128 + get_byte(r, pos + 2) * 16384 END
$$;
CREATE FUNCTION reparto.after_number(r bytea, pos int) RETURNS int LANGUAGE sql IMMUTABLE AS $$
	SELECT pos + CASE WHEN get_byte(r, pos) < 128 THEN 1 WHEN get_byte(r, pos + 1) < 128 THEN 2 WHEN get_byte(r, pos + 2) < 128 THEN 3
		WHEN get_byte(r, pos + 3) < 128 THEN 4 WHEN get_byte(r, pos + 4) < 128 THEN 5 WHEN get_byte(r, pos + 5) < 128 THEN 6
		WHEN get_byte(r, pos + 6) < 128 THEN 7 WHEN get_byte(r, pos + 7) < 128 THEN 8 WHEN get_byte(r, pos + 8) < 128 THEN 9 ELSE 10 END
$$;
CREATE FUNCTION reparto.time_at(r bytea, pos int) RETURNS bigint LANGUAGE sql IMMUTABLE AS $$
	SELECT greatest(0, get_byte(r, pos)::bigint | (get_byte(r, pos + 1)::bigint << 8) | (get_byte(r, pos + 2)::bigint << 16)
		| (get_byte(r, pos + 3)::bigint << 24) | (get_byte(r, pos + 4)::bigint << 32) | (get_byte(r, pos + 5)::bigint << 40)
		| (get_byte(r, pos + 6)::bigint << 48) | (get_byte(r, pos + 7)::bigint << 56))
$$;

-- record_key returns the key in a record of version 6 or later. It follows version, state, function,
-- owner and the two bytes of an empty journal.
CREATE FUNCTION reparto.record_key(r bytea) RETURNS bytea LANGUAGE plpgsql IMMUTABLE STRICT AS $$
DECLARE
	pos int;
BEGIN
	pos := reparto.after_string(r, 2);
	pos := reparto.after_string(r, pos) + 2;
	RETURN substr(r, reparto.after_number(r, pos) + 1, reparto.after_string(r, pos) - reparto.after_number(r, pos));
EXCEPTION WHEN data_exception THEN -- a damaged record must not stop an index
	RETURN '';
END $$;

-- record_time returns when a task was enqueued, or when it finished; 0 if the record has no such time.
CREATE FUNCTION reparto.record_time(stored bytea, finished bool) RETURNS bigint LANGUAGE plpgsql IMMUTABLE STRICT AS $$
DECLARE
	r     bytea := stored || ''; -- decompresses it once
	pos   int;
	flags int;
BEGIN
	pos := reparto.after_string(r, 2); -- the function
	IF get_byte(r, 0) >= 2 THEN pos := reparto.after_string(r, pos); END IF; -- the owner
	IF get_byte(r, 0) >= 4 THEN
		pos := pos + 2; -- an empty journal
		IF get_byte(r, 0) >= 6 THEN pos := reparto.after_string(r, pos); END IF; -- the key
		IF get_byte(r, 0) >= 8 THEN pos := reparto.after_string(r, pos); END IF; -- tagged fields
	END IF;
	flags := get_byte(r, pos) % 128 + CASE WHEN get_byte(r, pos) < 128 THEN 0 ELSE get_byte(r, pos + 1) % 128 * 128 END;
	IF flags & (CASE WHEN finished THEN 1024 ELSE 128 END) = 0 THEN
		RETURN 0;
	END IF;
	IF reparto.after_number(r, pos) > pos + 3 THEN
		flags := flags + get_byte(r, pos + 3) % 2 * 2097152;
	END IF;
	pos := reparto.after_number(r, pos) + (flags & 8) * 4 + (flags & 16) / 2; -- fingerprint, deadline
	pos := reparto.after_number(r, pos); -- the limit of an attempt
	pos := reparto.after_number(r, pos); -- of their number
	pos := reparto.after_number(r, pos); -- the priority
	IF flags & 32 <> 0 THEN
		pos := pos + (flags & 64) / 8; -- the time to run
		pos := reparto.after_number(r, pos) + 8; -- the backoff has four fields
		pos := reparto.after_number(r, pos) + 8;
		pos := reparto.after_number(r, pos); -- the time to live
		pos := reparto.after_number(r, pos); -- the retention
	END IF;
	IF flags & 2097152 <> 0 THEN -- a callback, with fewer than 128 pairs of metadata
		pos := reparto.after_string(r, pos);
		pos := reparto.after_string(r, pos);
		pos := reparto.after_number(r, pos);
		pos := reparto.after_number(r, pos) + 1;
		FOR i IN 1 .. 2 * get_byte(r, pos - 1) LOOP
			pos := reparto.after_string(r, pos);
		END LOOP;
	END IF;
	pos := reparto.after_number(r, pos); -- the sequence number
	IF finished THEN
		pos := pos + (flags & 128) / 16 + (flags & 256) / 32; -- enqueued, due
		pos := reparto.after_number(r, pos); -- failed attempts
		pos := reparto.after_number(r, pos); -- lost ones
	END IF;
	RETURN reparto.time_at(r, pos);
EXCEPTION WHEN data_exception THEN
	RETURN 0;
END $$;

-- An index of the tasks must not depend on the record, or each change of a task would add an entry.
CREATE FUNCTION reparto.set_enqueued() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	NEW.enqueued := reparto.record_time(NEW.record, false);
	RETURN NEW;
END $$;
CREATE TRIGGER set_enqueued BEFORE INSERT ON reparto.task
	FOR EACH ROW WHEN (NEW.enqueued IS NULL) EXECUTE FUNCTION reparto.set_enqueued();

-- An outcome is rarely replaced, and then has another time.
CREATE FUNCTION reparto.clear_finished() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	NEW.finished := NULL;
	RETURN NEW;
END $$;
CREATE TRIGGER clear_finished BEFORE UPDATE OF record ON reparto.outcome
	FOR EACH ROW EXECUTE FUNCTION reparto.clear_finished();

-- The indexes of package listing. For the collation of the IDs, see task_journal. State 4 is SUCCEEDED.
-- With ONLY, they are for future partitions; pgindex adds them to the present ones.
DO $$
DECLARE
	small    bool := pg_relation_size('reparto.task') + (SELECT sum(pg_relation_size(relid)) FROM pg_partition_tree('reparto.outcome')) < 1 << 18;
	enqueued text := 'coalesce(enqueued, reparto.record_time(record, false)), id COLLATE "POSIX"';
	finished text := 'coalesce(finished, reparto.record_time(record, true)), id COLLATE "POSIX"';
	x        record;
BEGIN
	FOR x IN VALUES
		('enqueued', format('(%s)', enqueued)),
		('finished', format('(%s)', finished)),
		('function', format('(function COLLATE "C", %s)', enqueued)),
		('key', format('(reparto.record_key(record), %s) WHERE get_byte(record, 0) >= 6', enqueued)),
		('state', '(state, id COLLATE "POSIX") WHERE state <> 4'),
		('state_enqueued', format('(state, %s) WHERE state <> 4', enqueued)),
		('state_finished', format('(state, %s) WHERE state <> 4', finished))
	LOOP
		EXECUTE format('CREATE INDEX outcome_by_%s ON %s reparto.outcome %s', x.column1, CASE WHEN small THEN '' ELSE 'ONLY' END, x.column2);
	END LOOP;
	IF small THEN
		UPDATE reparto.task t SET enqueued = reparto.record_time(t.record, false);
		CREATE INDEX task_by_enqueued ON reparto.task (enqueued, id COLLATE "POSIX");
		CREATE INDEX task_warm ON reparto.task ((journal + 0), id COLLATE "POSIX") WHERE wake IS NULL;
		CREATE INDEX task_by_shelf ON reparto.task ((journal + 0), shelf, place, seq, id COLLATE "POSIX") WHERE place IS NOT NULL;
		CREATE INDEX task_by_wake ON reparto.task ((journal + 0), wake, seq, id COLLATE "POSIX") WHERE wake IS NOT NULL;
		UPDATE reparto.meta SET indexed = true;
	END IF;
END $$;
