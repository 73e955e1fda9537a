-- Reparto's outbox, version 1. Running it again changes nothing.
CREATE SCHEMA IF NOT EXISTS reparto_outbox;

-- Tasks on their way to a balancer. The relay deletes a row once the balancer has its task. id has
-- no unique index, which would make unrelated transactions wait for each other.
CREATE TABLE IF NOT EXISTS reparto_outbox.task (
	seq        bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	id         text COLLATE "C" NOT NULL,
	function   text COLLATE "C" NOT NULL,
	payload    bytea NOT NULL,
	options    jsonb NOT NULL,
	created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
	refusal    text -- why the balancer has refused the task for good
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 20000, autovacuum_vacuum_cost_delay = 0);
-- With these, the relay reads past any number of rows that must wait or were refused.
CREATE INDEX IF NOT EXISTS task_function ON reparto_outbox.task (function, seq) WHERE refusal IS NULL;
CREATE INDEX IF NOT EXISTS task_refused ON reparto_outbox.task (seq) WHERE refusal IS NOT NULL;

CREATE OR REPLACE FUNCTION reparto_outbox.version() RETURNS integer LANGUAGE sql AS 'SELECT 1';

-- Returns what an option must be if its value is not that, and NULL otherwise. The relay checks the
-- options that this version does not know.
CREATE OR REPLACE FUNCTION reparto_outbox.option_problem(name text, value jsonb) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
	kind text := jsonb_typeof(value);
	given text := value #>> '{}';
BEGIN
	CASE replace(lower(name), '_', '')
	WHEN 'function', 'payload', 'text', 'payloadref', 'freshid' THEN
		RETURN 'left out';
	WHEN 'taskid' THEN
		IF kind <> 'string' OR length(given) > 128 OR given !~ '^[A-Za-z0-9._:@-]*$' THEN
			RETURN 'a string of up to 128 letters, digits and ._:@-';
		ELSIF given ~ '@finish-|^[^@]*@\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|-\d\d:\d\d)$' THEN
			RETURN 'unlike the IDs of callbacks and schedules: replace the @';
		END IF;
	WHEN 'key' THEN
		IF kind <> 'string' OR octet_length(given) > 128 OR given ~ '[[:cntrl:]]' THEN
			RETURN 'a string of up to 128 bytes, without control characters';
		END IF;
	WHEN 'priority' THEN
		IF given !~ '^[0-5]$' THEN RETURN '1 (urgent) to 5 (idle)'; END IF;
	WHEN 'maxattempts' THEN
		IF given !~ '^([0-9]{1,2}|100)$' THEN RETURN '1 to 100'; END IF;
	WHEN 'delay', 'attempttimeout', 'timetolive', 'retention', 'failedretention' THEN
		IF kind <> 'string' OR given !~ '^[0-9]{1,10}(\.[0-9]{1,9})?s$' THEN RETURN 'seconds, such as "90s"'; END IF;
	WHEN 'runat', 'expiretime' THEN
		-- The cast fails for a day that does not exist.
		IF given !~ '^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?(Z|[+-]\d\d:\d\d)$' THEN
			RETURN 'a time with its zone, such as "2027-01-31T18:00:00Z"';
		END IF;
		PERFORM given::timestamptz;
	WHEN 'metadata' THEN
		IF kind <> 'object' THEN RETURN 'an object of strings'; END IF;
		IF (SELECT count(*) > 64 OR sum(octet_length(e.key) + octet_length(e.value #>> '{}')) > 16384
				OR bool_or(e.key = '' OR jsonb_typeof(e.value) <> 'string') FROM jsonb_each(value) e) THEN
			RETURN 'an object of up to 64 strings and 16 KiB, without an empty name';
		END IF;
	WHEN 'backoff' THEN
		IF kind <> 'object' OR reparto_outbox.option_problem('delay', coalesce(nullif(value -> 'initial', 'null'), '"0s"')) IS NOT NULL
				OR reparto_outbox.option_problem('delay', coalesce(nullif(value -> 'maximum', 'null'), '"0s"')) IS NOT NULL
				OR value @? '$ ? (@.multiplier > 100 || @.multiplier < 1 && @.multiplier != 0 || @.jitter < 0 || @.jitter > 1)' THEN
			RETURN 'like {"initial":"1s","multiplier":2,"maximum":"60s","jitter":0.2}, with a multiplier of 1 to 100 and a jitter of 0 to 1';
		END IF;
	WHEN 'onfinish' THEN
		IF NOT coalesce(value ->> 'function' ~ '^(?!_)[A-Za-z0-9._/-]+$' AND length(value ->> 'function') <= 128, false) THEN
			RETURN 'like {"function":"notify"}';
		END IF;
	WHEN 'after' THEN
		value := coalesce(value -> 'task_ids', value -> 'taskIds');
		IF jsonb_typeof(value) IS DISTINCT FROM 'array' THEN RETURN 'like {"task_ids":["page-1","page-2"]}'; END IF;
		IF (SELECT count(*) NOT BETWEEN 1 AND 10000 OR count(DISTINCT id) < count(*)
				OR bool_or(length(id) > 128 OR id !~ '^[A-Za-z0-9._:@-]+$') FROM jsonb_array_elements_text(value) id) THEN
			RETURN 'a list of 1 to 10,000 distinct IDs';
		END IF;
	ELSE
		NULL;
	END CASE;
	RETURN NULL;
END $$;

-- Adds a task to the caller's transaction, and returns its ID. options is the JSON form of
-- reparto.v1.EnqueueTask, without function and payload.
CREATE OR REPLACE FUNCTION reparto_outbox.enqueue_bytes(function text, payload bytea, options jsonb DEFAULT '{}') RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	id text;
	problem text;
BEGIN
	options := coalesce(options, '{}');
	IF function IS NULL OR length(function) > 128 OR function !~ '^(?!_)[A-Za-z0-9._/-]+$' THEN
		problem := format('function %L: give 1 to 128 letters, digits and ._/- that don''t begin with _', left(function, 130));
	ELSIF payload IS NULL THEN
		problem := 'payload NULL: give an empty one';
	ELSIF octet_length(payload) > 3 << 20 THEN
		problem := format('payload of %s bytes: give at most 3 MiB', octet_length(payload));
	ELSIF jsonb_typeof(options) <> 'object' THEN
		problem := format('options of type %s: give an object, such as {"key":"acme"}', jsonb_typeof(options));
	ELSIF options <> '{}' THEN
		IF octet_length(options::text) > 2 << 20 THEN
			problem := 'options: give at most 2 MiB';
		ELSIF coalesce(options ->> 'run_at', options ->> 'runAt') IS NOT NULL AND options ->> 'delay' IS NOT NULL THEN
			problem := 'options: give run_at or delay, not both';
		ELSIF coalesce(options ->> 'expire_time', options ->> 'expireTime') IS NOT NULL
				AND coalesce(options ->> 'time_to_live', options ->> 'timeToLive') IS NOT NULL THEN
			problem := 'options: give expire_time or time_to_live, not both';
		ELSE
			SELECT format('option %s: %s: it must be %s', left(o.key, 64), left(o.value::text, 130), p) INTO problem
			FROM jsonb_each(options) o, reparto_outbox.option_problem(o.key, o.value) p
			WHERE o.value <> 'null' AND p IS NOT NULL LIMIT 1;
		END IF;
		id := nullif(coalesce(options ->> 'task_id', options ->> 'taskId'), '');
	END IF;
	IF problem IS NOT NULL THEN
		RAISE invalid_parameter_value USING MESSAGE = 'reparto_outbox: invalid ' || problem;
	END IF;
	-- A UUIDv7 is a random UUID that begins with the time, and has two more bits set in its version.
	id := coalesce(id, encode(set_bit(set_bit(overlay(uuid_send(gen_random_uuid())
		PLACING substring(int8send((extract(epoch FROM clock_timestamp()) * 1000)::bigint) FROM 3) FROM 1 FOR 6), 52, 1), 53, 1), 'hex')::uuid::text);
	INSERT INTO reparto_outbox.task (id, function, payload, options) VALUES (id, function, payload, options);
	RETURN id;
END $$;

-- As enqueue_bytes, with a text as UTF-8.
CREATE OR REPLACE FUNCTION reparto_outbox.enqueue(function text, payload text, options jsonb DEFAULT '{}') RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN reparto_outbox.enqueue_bytes(function, convert_to(payload, 'UTF8'), options);
END $$;

REVOKE ALL ON FUNCTION reparto_outbox.enqueue, reparto_outbox.enqueue_bytes, reparto_outbox.option_problem FROM PUBLIC;
