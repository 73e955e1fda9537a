SET LOCAL lock_timeout = 200;

ALTER TABLE reparto.meta ADD grouped bool NOT NULL DEFAULT false; -- all indexes of this step are complete

-- The indexes of package listing for unfinished tasks. Each has expressions of its own, so that no
-- other index can answer its statements. Those of a large table are built afterwards.
DO $$
BEGIN
	IF pg_relation_size('reparto.task') < 1 << 18 AND (SELECT indexed FROM reparto.meta) THEN
		CREATE INDEX task_by_state ON reparto.task (state, function COLLATE "C", (id || ''));
		CREATE INDEX task_by_state_enqueued ON reparto.task ((state + 0), function COLLATE "POSIX", (enqueued + 0), id COLLATE "POSIX");
		CREATE INDEX task_by_key ON reparto.task (reparto.record_key(record), (enqueued - 0), id COLLATE "POSIX") WHERE record >= '\x06';
		CREATE INDEX task_by_owner ON reparto.task (owner, (enqueued - 0), id COLLATE "POSIX") WHERE owner <> '';
		UPDATE reparto.meta SET grouped = true;
	END IF;
END $$;

-- Large notes stay in reparto.note when their task finishes. Its outcome then has empty arrays.

-- delete_orphan_notes deletes the notes that deleted tasks with these IDs have left. It rarely needs to
-- open the partitions.
CREATE FUNCTION reparto.delete_orphan_notes(ids text[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	IF EXISTS (SELECT FROM reparto.note WHERE task = ANY(ids)) THEN
		DELETE FROM reparto.note WHERE task = ANY(ARRAY(SELECT unnest(ids)
			EXCEPT SELECT id FROM reparto.task WHERE id = ANY(ids) AND length(record) > 0
			EXCEPT SELECT id FROM reparto.outcome WHERE id = ANY(ids) AND note_names IS NOT NULL));
	END IF;
END $$;

-- An older balancer reads such notes. But it would sweep them away, and would not delete them with
-- their task. The two triggers act only in its sessions, which don't set reparto.keeps_notes.
CREATE FUNCTION reparto.spare_kept_note() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	IF EXISTS (SELECT FROM reparto.outcome WHERE id = OLD.task AND cardinality(note_names) = 0) THEN
		RETURN NULL;
	END IF;
	RETURN OLD;
END $$;
CREATE TRIGGER spare_kept_note BEFORE DELETE ON reparto.note
	FOR EACH ROW WHEN (current_setting('reparto.keeps_notes', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION reparto.spare_kept_note();

CREATE FUNCTION reparto.delete_kept_notes() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	PERFORM reparto.delete_orphan_notes(ARRAY[OLD.id]);
	RETURN NULL;
END $$;
CREATE TRIGGER delete_kept_notes AFTER DELETE ON reparto.outcome
	FOR EACH ROW WHEN (current_setting('reparto.keeps_notes', true) IS DISTINCT FROM 'on' AND cardinality(OLD.note_names) = 0)
	EXECUTE FUNCTION reparto.delete_kept_notes();
