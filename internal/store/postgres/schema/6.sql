SET LOCAL lock_timeout = 200;

ALTER TABLE reparto.meta ADD manual_indexed bool NOT NULL DEFAULT false; -- all indexes of this step are complete

-- record_has_tag reports whether a record of version 8 has a tagged field. These follow its key.
CREATE FUNCTION reparto.record_has_tag(r bytea, tag int) RETURNS bool LANGUAGE plpgsql IMMUTABLE STRICT AS $$
DECLARE
	pos  int;
	stop int;
BEGIN
	pos := reparto.after_string(r, 2);
	pos := reparto.after_string(r, pos) + 2;
	pos := reparto.after_string(r, pos);
	stop := reparto.after_string(r, pos);
	pos := reparto.after_number(r, pos);
	WHILE pos < stop AND get_byte(r, pos) <> tag LOOP
		pos := reparto.after_string(r, pos + 1);
	END LOOP;
	RETURN pos < stop;
EXCEPTION WHEN data_exception THEN -- a damaged record must not stop an index
	RETURN false;
END $$;

-- The indexes of package listing for manual tasks. The first two conditions spare nearly all other
-- tasks the call. Those of large tables are built afterwards.
DO $$
DECLARE
	small  bool := pg_relation_size('reparto.task') + (SELECT sum(pg_relation_size(relid)) FROM pg_partition_tree('reparto.outcome')) < 1 << 18;
	manual text := $m$record >= '\x08' AND position('\x8300' IN record) > 0 AND reparto.record_has_tag(record, 131)$m$;
BEGIN
	EXECUTE format('CREATE INDEX outcome_by_manual ON %s reparto.outcome ((coalesce(enqueued, reparto.record_time(record, false)) * 1), id COLLATE "POSIX") WHERE %s',
		CASE WHEN small THEN '' ELSE 'ONLY' END, manual);
	IF small THEN
		EXECUTE 'CREATE INDEX task_manual ON reparto.task ((enqueued * 1), id COLLATE "POSIX") WHERE ' || manual;
		UPDATE reparto.meta SET manual_indexed = true;
	END IF;
END $$;
