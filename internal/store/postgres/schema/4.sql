SET LOCAL lock_timeout = 200;

-- The index from a dependency to the tasks that name it. A trigger derives it from their notes, so
-- it also has the tasks of older balancers, and tasks without dependencies don't touch it. Rows of
-- deleted tasks stay until check_at (package pgedges).
CREATE TABLE reparto.edge (
	task       text COLLATE "C",
	number     int,
	dependency text COLLATE "C" NOT NULL,
	check_at   timestamptz NOT NULL DEFAULT now() + interval '1 day',
	PRIMARY KEY (task, number)
);
CREATE INDEX edge_by_dependency ON reparto.edge (dependency, task);
CREATE INDEX edge_by_check ON reparto.edge (check_at);

-- The ID up to which the tasks that were stored before this step have their edges; NULL: all have.
ALTER TABLE reparto.meta ADD linked_to text;
UPDATE reparto.meta SET linked_to = '' WHERE EXISTS (SELECT FROM reparto.task) OR EXISTS (SELECT FROM reparto.outcome);

-- dependency_of returns the ID in the note of a dependency, which follows its form and its state.
CREATE FUNCTION reparto.dependency_of(body bytea) RETURNS text LANGUAGE plpgsql IMMUTABLE STRICT AS $$
DECLARE
	head bytea := substr(body, 1, 256);
BEGIN
	RETURN encode(substr(head, reparto.after_number(head, 2) + 1, reparto.after_string(head, 2) - reparto.after_number(head, 2)), 'escape');
EXCEPTION WHEN data_exception THEN -- a damaged note must not stop the index
	RETURN '';
END $$;

-- The role of a balancer that is running needs no right to the new table.
CREATE FUNCTION reparto.add_edge() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	INSERT INTO reparto.edge (task, number, dependency) VALUES (NEW.task, substr(NEW.name, 2)::int, reparto.dependency_of(NEW.body))
	ON CONFLICT (task, number) DO UPDATE SET dependency = excluded.dependency, check_at = excluded.check_at;
	RETURN NULL;
END $$;
CREATE TRIGGER add_edge AFTER INSERT ON reparto.note
	FOR EACH ROW WHEN (NEW.name ~ '^a[0-9]{4}$') EXECUTE FUNCTION reparto.add_edge();
