SET LOCAL lock_timeout = 200;

ALTER TABLE reparto.meta ADD plain_indexed bool NOT NULL DEFAULT false; -- all indexes of this step are complete

-- The transaction that has stored a message; see mailCursor. Messages from before this step have 0.
ALTER TABLE reparto.mail ADD sent_by bigint NOT NULL DEFAULT 0, ALTER sent_by SET DEFAULT pg_current_xact_id()::text::bigint;

-- The key of a task and whether it is manual; NULL: it has none, or is not. Neither ever changes, so with
-- indexes on these columns, a change of the record needs no index entry. The trigger serves all releases.
ALTER TABLE reparto.task ADD key bytea, ADD manual bool;
CREATE FUNCTION reparto.key_of(r bytea) RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
	SELECT CASE WHEN r >= '\x06' THEN nullif(reparto.record_key(r), '') END
$$;
CREATE FUNCTION reparto.manual_of(r bytea) RETURNS bool LANGUAGE sql IMMUTABLE AS $$
	SELECT CASE WHEN r >= '\x08' AND position('\x8300' IN r) > 0 THEN nullif(reparto.record_has_tag(r, 131), false) END
$$;
CREATE FUNCTION reparto.set_listed() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	NEW.key := reparto.key_of(NEW.record);
	NEW.manual := reparto.manual_of(NEW.record);
	RETURN NEW;
END $$;
CREATE TRIGGER set_listed BEFORE INSERT ON reparto.task
	FOR EACH ROW WHEN (NEW.record >= '\x06') EXECUTE FUNCTION reparto.set_listed();

-- An outcome whose day has no partition is kept like one of a long retention. So the default partition can
-- have a constraint that spares each new partition a scan of it; see sealRest.
CREATE FUNCTION reparto.set_no_day() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	NEW.drop_on := 'infinity';
	RETURN NEW;
END $$;
CREATE TRIGGER set_no_day BEFORE INSERT OR UPDATE ON reparto.outcome_rest
	FOR EACH ROW WHEN (NEW.drop_on <> 'infinity') EXECUTE FUNCTION reparto.set_no_day();

-- Changes of the counts in reparto.shelf that are not added to them yet. If each write changed those rows,
-- it would have to step over all their versions that an old snapshot keeps. The writes of a journal follow
-- each other, so its changes become visible in the order of their numbers.
CREATE TABLE reparto.shelf_change (
	journal  int,
	shelf    bytea NOT NULL,
	tasks    bigint NOT NULL,
	bytes    bigint NOT NULL,
	last_seq bigint NOT NULL,
	number   bigint GENERATED ALWAYS AS IDENTITY,
	PRIMARY KEY (journal, number)
);
ALTER TABLE reparto.journal ADD settled bigint NOT NULL DEFAULT 0; -- the journal has no change up to this number

-- settle_shelves moves the changes of a journal that follow a number into reparto.shelf.
CREATE FUNCTION reparto.settle_shelves(of_journal int, after_number bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	last_number bigint;
BEGIN
	PERFORM pg_advisory_xact_lock_shared(1919250549, of_journal); -- as in fence
	WITH moved AS (DELETE FROM reparto.shelf_change WHERE journal = of_journal AND number > after_number RETURNING *),
	added AS (INSERT INTO reparto.shelf AS s SELECT of_journal, shelf, sum(tasks), sum(bytes), max(last_seq) FROM moved GROUP BY shelf
		ON CONFLICT (journal, shelf) DO UPDATE
		SET tasks = s.tasks + excluded.tasks, bytes = s.bytes + excluded.bytes, last_seq = greatest(s.last_seq, excluded.last_seq))
	SELECT max(number) INTO last_number FROM moved;
	IF last_number IS NOT NULL THEN -- to wait for a beat could deadlock, and a number that is too low does no harm
		UPDATE reparto.journal SET settled = last_number
		WHERE id = (SELECT id FROM reparto.journal WHERE id = of_journal FOR UPDATE SKIP LOCKED);
	END IF;
END $$;

-- An older balancer reads only reparto.shelf. That is complete whenever a journal gets a new holder.
CREATE FUNCTION reparto.settle_journal() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM reparto.settle_shelves(OLD.id, OLD.settled);
	RETURN NULL;
END $$;
CREATE TRIGGER settle_journal AFTER UPDATE OF epoch OR DELETE ON reparto.journal
	FOR EACH ROW EXECUTE FUNCTION reparto.settle_journal();

-- Each beat leaves a version of its journal's row, and an old snapshot keeps them all. Read backwards, the
-- index leads to the newest first. With "id =", the server would ignore the order.
CREATE OR REPLACE FUNCTION reparto.fence(journals int[], epochs bigint[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	locked bool; -- an assignment costs less than PERFORM, which starts a query
BEGIN
	FOR i IN 1 .. coalesce(cardinality(journals), 0) LOOP
		locked := pg_advisory_xact_lock_shared(1919250549, journals[i]) IS NOT NULL;
		PERFORM FROM reparto.journal WHERE id BETWEEN journals[i] AND journals[i] AND epoch = epochs[i] ORDER BY id DESC LIMIT 1;
		IF NOT FOUND THEN
			RAISE EXCEPTION 'another balancer has adopted a journal' USING ERRCODE = 'RP001';
		END IF;
	END LOOP;
END $$;

-- Large tables get their values and indexes afterwards, beside the writes.
DO $$
BEGIN
	IF pg_relation_size('reparto.task') + pg_relation_size('reparto.mail') < 1 << 18
		AND (SELECT indexed AND grouped AND manual_indexed FROM reparto.meta) THEN
		UPDATE reparto.task SET key = reparto.key_of(record), manual = reparto.manual_of(record) WHERE record >= '\x06';
		CREATE INDEX task_with_key ON reparto.task (key, (enqueued - 0), id COLLATE "POSIX") WHERE key IS NOT NULL;
		CREATE INDEX task_if_manual ON reparto.task ((enqueued * 1), id COLLATE "POSIX") WHERE manual;
		CREATE INDEX mail_by_sender ON reparto.mail ((journal + 0), sent_by, id);
		UPDATE reparto.meta SET plain_indexed = true;
	END IF;
END $$;
