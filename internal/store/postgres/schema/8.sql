SET LOCAL lock_timeout = 200;

-- The lanes of a write run side by side, so the changes of a journal can become visible out of their order.
-- journal.settled therefore rises only while no other transaction writes to the journal.
CREATE OR REPLACE FUNCTION reparto.settle_shelves(of_journal int, after_number bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	last_number bigint;
	alone       bool;
BEGIN
	PERFORM pg_advisory_xact_lock_shared(1919250549, of_journal); -- as in fence
	alone := pg_try_advisory_xact_lock(1919250549, of_journal);
	WITH moved AS (DELETE FROM reparto.shelf_change WHERE journal = of_journal AND number > after_number RETURNING *),
	added AS (INSERT INTO reparto.shelf AS s SELECT of_journal, shelf, sum(tasks), sum(bytes), max(last_seq) FROM moved GROUP BY shelf
		ON CONFLICT (journal, shelf) DO UPDATE
		SET tasks = s.tasks + excluded.tasks, bytes = s.bytes + excluded.bytes, last_seq = greatest(s.last_seq, excluded.last_seq))
	SELECT max(number) INTO last_number FROM moved;
	IF alone AND last_number IS NOT NULL THEN -- to wait for a beat could deadlock, and a number that is too low does no harm
		UPDATE reparto.journal SET settled = last_number
		WHERE id = (SELECT id FROM reparto.journal WHERE id = of_journal FOR UPDATE SKIP LOCKED);
	END IF;
END $$;

-- The state of a task that is scheduled, or queued and cold; otherwise NULL. It is right in all rows, and has
-- its indexes, once meta.phased is set; see phases.go.
ALTER TABLE reparto.task ADD phase smallint;
ALTER TABLE reparto.meta ADD phased bool NOT NULL DEFAULT false;
CREATE FUNCTION reparto.phase_of(state smallint, wake bigint) RETURNS smallint LANGUAGE sql IMMUTABLE AS $$
	SELECT CASE WHEN state = 1 OR state = 2 AND wake IS NOT NULL THEN state END
$$;

-- The triggers serve all releases. Their conditions spell phase_of out, which each statement would have to parse.
CREATE FUNCTION reparto.set_phase() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	NEW.phase := reparto.phase_of(NEW.state, NEW.wake);
	RETURN NEW;
END $$;
CREATE TRIGGER set_phase BEFORE INSERT ON reparto.task
	FOR EACH ROW WHEN (NEW.state = 1 OR NEW.wake IS NOT NULL) EXECUTE FUNCTION reparto.set_phase();

-- The usual updates set the phase themselves. A trigger before them would lock each row, whatever its condition.
CREATE FUNCTION reparto.correct_phase() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	UPDATE reparto.task SET phase = reparto.phase_of(state, wake) WHERE id = ANY(ARRAY[NEW.id]);
	RETURN NULL;
END $$;
CREATE TRIGGER correct_phase AFTER UPDATE OF state, wake ON reparto.task FOR EACH ROW
	WHEN (NEW.phase IS DISTINCT FROM CASE WHEN NEW.state = 1 OR NEW.state = 2 AND NEW.wake IS NOT NULL THEN NEW.state END)
	EXECUTE FUNCTION reparto.correct_phase();
ALTER TABLE reparto.task DISABLE TRIGGER correct_phase; -- it doubles some updates of older balancers

-- Large payloads and results are compressed from now on if the server has lz4. Its other method is too slow.
-- New partitions inherit this.
DO $$
DECLARE
	part regclass;
	lz4  text := 'ALTER TABLE %s ALTER %2$s SET STORAGE EXTENDED, ALTER %2$s SET COMPRESSION lz4';
BEGIN
	IF EXISTS (SELECT FROM pg_settings WHERE name = 'default_toast_compression' AND 'lz4' = ANY(enumvals)) THEN
		EXECUTE format(lz4, 'reparto.task', 'payload');
		FOR part IN SELECT relid FROM pg_partition_tree('reparto.outcome') LOOP
			EXECUTE format(lz4, part, 'payload');
			EXECUTE format(lz4, part, 'result');
		END LOOP;
	END IF;
END $$;
