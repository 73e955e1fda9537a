-- Installs version 8 of the outbox of Reparto, or upgrades an earlier one with its rows and grants.
-- Running it again changes nothing. It is one statement, without any character that a driver could
-- take for a placeholder or an escape.
DO $install$
DECLARE
	is_new boolean;
	routine text;
	definer regrole;
	granted record;
	variant record;
	sender regprocedure;
BEGIN
PERFORM pg_advisory_xact_lock(1919971956, 1868722040);
IF to_regprocedure('reparto_outbox.schema_version()') IS NOT NULL THEN
	IF reparto_outbox.schema_version() > 8 THEN RETURN; END IF;
END IF;

-- With IF NOT EXISTS alone, an upgrade would need the right to create schemas, and would lock the table.
IF to_regnamespace('reparto_outbox') IS NULL THEN
	CREATE SCHEMA IF NOT EXISTS reparto_outbox;
END IF;
is_new := to_regclass('reparto_outbox.task') IS NULL;
IF is_new THEN
	-- Tasks on their way to a balancer. The relay deletes a row once the balancer has its task. id has
	-- no unique index, which would make unrelated transactions wait for each other.
	CREATE TABLE reparto_outbox.task (
		seq        bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
		id         text COLLATE "C" NOT NULL,
		function   text COLLATE "C" NOT NULL,
		payload    bytea NOT NULL,
		options    jsonb NOT NULL, -- the JSON form of reparto.v1.EnqueueTask
		created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
		refusal    text -- why the balancer has refused the task for good; empty while its time is too far ahead
	) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 20000, autovacuum_vacuum_cost_delay = 0);
	-- With these, the relay reads past any number of rows that must wait or were refused.
	CREATE INDEX task_function ON reparto_outbox.task (function, seq) WHERE refusal IS NULL;
	CREATE INDEX task_refused ON reparto_outbox.task (seq) WHERE refusal IS NOT NULL;
END IF;

IF to_regclass('reparto_outbox.signal') IS NULL THEN
	-- Signals on their way to a balancer. A relay of an earlier release leaves this table alone. Its
	-- seq comes from the sequence of the tasks, and so gives the order of both.
	CREATE TABLE reparto_outbox.signal (
		seq        bigint PRIMARY KEY,
		task_id    text COLLATE "C" NOT NULL,
		name       text COLLATE "C" NOT NULL,
		signal_id  text COLLATE "C" NOT NULL,
		value      bytea NOT NULL,
		began_at   timestamptz NOT NULL DEFAULT transaction_timestamp(),
		created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
		refusal    text -- why it was refused for good
	) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 20000, autovacuum_vacuum_cost_delay = 0);
	CREATE INDEX signal_waiting ON reparto_outbox.signal (seq) WHERE refusal IS NULL;
	-- It gets the owner and the grants of the tasks, so that writers and relays need no new ones.
	SELECT c.relowner INTO definer FROM pg_class c WHERE c.oid = 'reparto_outbox.task'::regclass;
	EXECUTE concat('ALTER TABLE reparto_outbox.signal OWNER TO ', definer);
	FOR granted IN SELECT a.* FROM pg_class c, aclexplode(c.relacl) a WHERE c.oid = 'reparto_outbox.task'::regclass LOOP
		EXECUTE concat('GRANT ', granted.privilege_type, ' ON reparto_outbox.signal TO ',
			CASE granted.grantee WHEN 0 THEN 'PUBLIC' ELSE granted.grantee::regrole::text END);
	END LOOP;
END IF;

-- version is that of the rows, which a relay must know. schema_version is that of this statement.
CREATE OR REPLACE FUNCTION reparto_outbox.version() RETURNS integer LANGUAGE sql AS 'SELECT 1';
CREATE OR REPLACE FUNCTION reparto_outbox.schema_version() RETURNS integer LANGUAGE sql AS 'SELECT 8';

-- Returns the seconds of a duration such as 1h30m, or of an interval in any IntervalStyle. NULL if it is neither.
CREATE OR REPLACE FUNCTION reparto_outbox.seconds(given text) RETURNS numeric
LANGUAGE plpgsql STABLE AS $body$
DECLARE
	today timestamp;
	-- The groups of a match.
	first constant text := chr(92) || '1';
	third constant text := chr(92) || '3';
	thousands constant text := '((^|[^0-9.:-])[1-9][0-9]*)[, _]([0-9]{3}(([, _][0-9]{3})*([.][0-9]+|)) *[A-Za-z])';
BEGIN
	IF given ~ '^[0-9]{1,10}([.][0-9]{1,9}|)s$' THEN RETURN rtrim(given, 's')::numeric; END IF;
	IF given = '0' THEN RETURN 0; END IF;
	IF given !~ '^P' THEN
		-- A number alone could be seconds or milliseconds, and 1M a minute or a month.
		IF given ~ '^[ +-]*[0-9. ]*$|[0-9] *M($|[^A-Za-z])' THEN RETURN NULL; END IF;
		given := regexp_replace(given, '[A-Za-z]+', chr(92) || '& ', 'g');
		-- PostgreSQL would take the parts of 10,000s or 1,5h for two numbers, and the first for days or seconds.
		WHILE given ~ thousands LOOP
			given := regexp_replace(given, thousands, first || third);
		END LOOP;
		given := regexp_replace(given, '((^|[^0-9.:,])[0-9]+),([0-9]+ *[A-Za-z])', first || '.' || third, 'g');
		IF given ~ '(^|[^0-9.:-])[0-9]+(-|[^0-9A-Za-z.:+-]+)[0-9.]+ *[A-Za-z]' THEN RETURN NULL; END IF; -- such as 1-2h
		-- It would also take a last number without a unit for seconds, as in 1h30. That has the next smaller unit.
		IF given ~* '[0-9] *(h|hrs|hr|hours|hour) +[0-9.]+ *$' THEN
			given := given || ' minutes';
		ELSIF given ~* '[0-9] *(d|days|day) +[0-9.]+ *$' THEN
			given := given || ' hours';
		ELSIF given ~* '[0-9] *(w|weeks|week) +[0-9.]+ *$' THEN
			given := given || ' days';
		ELSIF given ~* '[0-9] *(y|yr|year|mon|month)s{0,1} +[0-9.]+ *$' THEN
			RETURN NULL;
		END IF;
	END IF;
	BEGIN
		today := now() AT TIME ZONE 'UTC';
		RETURN round(extract(epoch FROM today + given::interval - today)::numeric, 6);
	EXCEPTION WHEN data_exception THEN
		RETURN NULL;
	END;
END $body$;

-- Returns an object of options with their names and values in the form of the table, and without
-- those that are null. names maps each name, in small letters and without _ and -, to that form.
CREATE OR REPLACE FUNCTION reparto_outbox.normal_object(prefix text, given jsonb, names jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $body$
DECLARE
	entry record;
	known text;
	normal jsonb := '{}';
BEGIN
	FOR entry IN SELECT * FROM jsonb_each(given) e WHERE e.value <> 'null' LOOP
		known := names ->> translate(lower(entry.key COLLATE "C"), '_-', '');
		IF known IS NULL THEN
			RAISE invalid_parameter_value USING MESSAGE = concat('reparto_outbox: invalid option ', to_jsonb(prefix || left(entry.key, 64)),
				': it must be left out, or be one of ', (SELECT string_agg(DISTINCT n.value, ', ') FROM jsonb_each_text(names) n)),
				HINT = 'An option of a later release needs the "reparto-outbox install" of that release.';
		ELSIF normal -> known IS NOT NULL THEN
			RAISE invalid_parameter_value USING MESSAGE = concat('reparto_outbox: invalid options: give ', prefix, known, ' only once');
		END IF;
		normal := normal || jsonb_build_object(known, reparto_outbox.normal_option(prefix || known, entry.value));
	END LOOP;
	RETURN normal;
END $body$;

-- Returns the value of an option in the form of the table, or raises an error.
CREATE OR REPLACE FUNCTION reparto_outbox.normal_option(path text, given jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $body$
DECLARE
	kind text := jsonb_typeof(given);
	plain text := CASE WHEN kind NOT IN ('object', 'array') THEN given #>> '{}' END;
	amount numeric;
	normal jsonb;
	want text;
BEGIN
	CASE path
	WHEN 'task_id' THEN
		IF plain ~ '@finish-|@child-[0-9a-f]{12}-[0-9a-f]{16}$|^[^@]*@[0-9]{4}(-[0-9]{2}){2}T[0-9]{2}(:[0-9]{2}){2}([.][0-9]+|)(Z|-[0-9]{2}:[0-9]{2})$' THEN
			want := 'unlike the IDs of callbacks, children and schedules: replace the @';
		ELSIF length(plain) <= 128 AND plain ~ '^[A-Za-z0-9._:@-]*$' THEN
			RETURN to_jsonb(plain);
		ELSE
			want := 'up to 128 letters, digits and ._:@-';
		END IF;
	WHEN 'key', 'unique', 'signal', 'signal_id' THEN
		-- The classes of regular expressions depend on the locale, and bytes do not.
		IF octet_length(convert_to(plain, 'UTF8')) <= 128 AND encode(convert_to(plain, 'UTF8'), 'hex') !~ '^(..)*([01]|7f|c2[89])' THEN
			RETURN to_jsonb(plain);
		END IF;
		want := 'a text of up to 128 bytes, without control characters';
	WHEN 'priority' THEN
		IF plain ~ '^[0-5]([.]0+|)$' THEN RETURN to_jsonb(plain::numeric::integer); END IF;
		want := '1 (urgent) to 5 (idle)';
	WHEN 'max_attempts' THEN
		IF plain ~ '^([0-9]{1,2}|100)([.]0+|)$' THEN RETURN to_jsonb(plain::numeric::integer); END IF;
		want := '1 to 100';
	WHEN 'delay', 'attempt_timeout', 'time_to_live', 'retention', 'failed_retention', 'backoff.initial', 'backoff.maximum' THEN
		amount := reparto_outbox.seconds(plain);
		IF amount IS NULL OR amount >= 1e10 THEN
			want := 'an interval, or a duration such as "90s" or "7d"';
		ELSIF path = 'delay' OR amount = 0 THEN
			amount := greatest(amount, 0); -- like a run_at in the past
		ELSIF path IN ('retention', 'failed_retention') AND amount < 1 THEN
			want := 'at least 1s';
		ELSIF amount < 0.001 THEN
			want := 'at least 1ms';
		ELSIF starts_with(path, 'backoff') AND amount > 86400 THEN
			want := 'at most 24h';
		END IF;
		IF want IS NULL THEN RETURN to_jsonb(trim_scale(amount)::text || 's'); END IF;
	WHEN 'run_at', 'expire_time' THEN
		IF plain ~ '^[0-9]{4}(-[0-9]{2}){2}' THEN -- any other order would depend on DateStyle
			normal := to_jsonb(plain::timestamptz AT TIME ZONE 'UTC');
			-- The cast would round nanoseconds.
			RETURN CASE WHEN plain ~ '^.{10}T.{8}[.][0-9]{7,9}Z$' THEN given ELSE to_jsonb((normal #>> '{}') || 'Z') END;
		END IF;
		want := 'a date or a timestamp, such as "2027-01-31T18:00:00Z"';
	WHEN 'metadata', 'on_finish.metadata' THEN
		IF kind = 'object' THEN
			SELECT coalesce(jsonb_object_agg(e.key, e.value #>> '{}'), '{}') INTO normal FROM jsonb_each(given) e WHERE e.value <> 'null'
			HAVING (count(*) > CASE path WHEN 'metadata' THEN 64 ELSE 32 END
				OR sum(octet_length(convert_to(e.key || (e.value #>> '{}'), 'UTF8'))) > CASE path WHEN 'metadata' THEN 16384 ELSE 4096 END
				OR bool_or(e.key = '' OR jsonb_typeof(e.value) IN ('object', 'array') OR path <> 'metadata' AND starts_with(e.key, 'finished-'))) IS NOT TRUE;
			IF FOUND THEN RETURN normal; END IF;
		END IF;
		want := CASE path WHEN 'metadata' THEN 'an object of up to 64 strings or numbers and 16 KiB, without an empty name'
			ELSE 'an object of up to 32 strings or numbers and 4 KiB, without a name that is empty or begins with finished-' END;
	WHEN 'backoff' THEN
		IF kind = 'object' THEN
			RETURN reparto_outbox.normal_object('backoff.', given, '{"initial": "initial", "multiplier": "multiplier", "maximum": "maximum", "jitter": "jitter"}');
		END IF;
		want := 'like {"initial": "1s", "multiplier": 2, "maximum": "1m", "jitter": 0.2}';
	WHEN 'backoff.multiplier' THEN
		IF plain::numeric = 0 OR plain::numeric BETWEEN 1 AND 100 THEN RETURN to_jsonb(plain::numeric); END IF;
		want := '1 to 100';
	WHEN 'backoff.jitter' THEN
		IF plain::numeric BETWEEN 0 AND 1 THEN RETURN to_jsonb(plain::numeric); END IF;
		want := '0 to 1';
	WHEN 'on_finish' THEN
		normal := reparto_outbox.normal_object('on_finish.', CASE kind WHEN 'object' THEN given ELSE jsonb_build_object('function', given) END,
			'{"function": "function", "metadata": "metadata"}');
		IF normal -> 'function' IS NOT NULL THEN RETURN normal; END IF;
		want := 'like {"function": "notify"}';
	WHEN 'on_finish.function' THEN
		IF kind = 'string' AND length(plain) <= 128 AND plain ~ '^[A-Za-z0-9./-][A-Za-z0-9._/-]*$' THEN RETURN given; END IF;
		want := 'the name of a function, such as "notify"';
	WHEN 'after' THEN
		normal := reparto_outbox.normal_object('after.', CASE kind WHEN 'object' THEN given ELSE jsonb_build_object('task_ids', given) END,
			'{"taskids": "task_ids", "ids": "task_ids", "always": "always", "pipe": "pipe", "omitresults": "omit_results"}');
		IF normal -> 'task_ids' IS NULL THEN
			want := 'like {"task_ids": ["page-1", "page-2"]}';
		ELSIF normal -> 'pipe' = 'true' AND (jsonb_array_length(normal -> 'task_ids') > 1 OR 'true' IN (normal -> 'always', normal -> 'omit_results')) THEN
			want := 'one ID without always and omit_results, since it has pipe';
		ELSE
			RETURN normal;
		END IF;
	WHEN 'after.task_ids' THEN
		SELECT jsonb_agg(e.id ORDER BY e.place) INTO normal FROM jsonb_array_elements_text('[]' || given) WITH ORDINALITY e (id, place)
		HAVING count(*) <= 10000 AND count(DISTINCT e.id) = count(*) AND bool_and(length(e.id) <= 128 AND e.id ~ '^[A-Za-z0-9._:@-]+$');
		IF FOUND THEN RETURN normal; END IF;
		want := 'a list of 1 to 10,000 distinct IDs';
	WHEN 'after.always', 'after.pipe', 'after.omit_results', 'manual', 'unique_until_start' THEN
		IF plain IN ('true', 'false') THEN RETURN plain::jsonb; END IF;
		want := 'true or false';
	END CASE;
	RAISE invalid_parameter_value USING MESSAGE = concat('reparto_outbox: invalid option ', path, ': ', left(given::text, 130), ': it must be ', want);
END $body$;

-- Adds a signal, and returns its ID. Only enqueue_bytes has the right to the table.
CREATE OR REPLACE FUNCTION reparto_outbox.add_signal(content bytea, options jsonb) RETURNS text
LANGUAGE plpgsql AS $body$
DECLARE
	target text := options ->> 'task_id';
	id text;
	problem text;
BEGIN
	-- Unlike a new task, the target may have the ID of a child, a callback or a schedule.
	options := reparto_outbox.normal_object('', options - 'task_id', '{"signal": "signal", "signalid": "signal_id"}');
	problem := CASE
		WHEN target IS NULL OR length(target) > 128 OR target !~ '^[A-Za-z0-9._:@-]+$'
			THEN concat('task ID ', quote_nullable(left(target, 130)), ': give that of the task which gets the signal')
		WHEN coalesce(options ->> 'signal', '') = '' THEN 'signal: give its name'
		WHEN content IS NULL THEN 'value NULL: give an empty one'
		WHEN octet_length(content) > 3 << 20 THEN concat('value of ', octet_length(content), ' bytes: give at most 3 MiB')
	END;
	IF problem IS NOT NULL THEN
		RAISE invalid_parameter_value USING MESSAGE = 'reparto_outbox: invalid ' || problem;
	END IF;
	id := coalesce(nullif(options ->> 'signal_id', ''), gen_random_uuid()::text);
	INSERT INTO reparto_outbox.signal (seq, task_id, name, signal_id, value)
	VALUES (nextval(pg_get_serial_sequence('reparto_outbox.task', 'seq')), target, options ->> 'signal', id, content);
	RETURN id;
END $body$;

-- Adds a task to the transaction of the caller, and returns its ID. With signal as the function and
-- as an option, it adds a signal. So a program needs one statement, which earlier versions refuse by name.
CREATE OR REPLACE FUNCTION reparto_outbox.enqueue_bytes(function text, payload bytea, options jsonb DEFAULT '{}') RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $body$
DECLARE
	id text;
	problem text;
BEGIN
	IF jsonb_typeof(options) = 'string' THEN -- some drivers encode a parameter that is JSON already
		options := (options #>> '{}')::jsonb;
	END IF;
	options := coalesce(nullif(options, 'null'), '{}');
	IF function = 'signal' AND options -> 'signal' IS NOT NULL THEN
		RETURN reparto_outbox.add_signal(payload, options);
	END IF;
	IF function IS NULL OR length(function) > 128 OR function !~ '^[A-Za-z0-9./-][A-Za-z0-9._/-]*$' THEN
		problem := concat('function ', quote_nullable(left(function, 130)), ': give 1 to 128 letters, digits and ._/- that don''t begin with _');
	ELSIF payload IS NULL THEN
		problem := 'payload NULL: give an empty one';
	ELSIF octet_length(payload) > 3 << 20 THEN
		problem := concat('payload of ', octet_length(payload), ' bytes: give at most 3 MiB');
	ELSIF jsonb_typeof(options) <> 'object' THEN
		problem := concat('options of type ', jsonb_typeof(options), ': give an object, such as {"key": "acme"}');
	-- The SDKs send the usual options of a job in the form of the table. To check each by itself costs five times the
	-- insertion. These patterns accept only what normal_option would leave as it is.
	ELSIF options - '{task_id, max_attempts, priority, backoff, delay, attempt_timeout, time_to_live, retention, failed_retention,
			key, unique, metadata, on_finish}'::text[] = '{}'
		AND length(options ->> 'task_id') <= 128 AND (options -> 'task_id')::text ~ '^"[A-Za-z0-9._:-]+"$'
		AND concat(options -> 'max_attempts', ' ', options -> 'priority') ~ '^[0-9]{0,2} [0-5]{0,1}$'
		AND concat(options -> 'delay', options -> 'attempt_timeout', options -> 'time_to_live', options -> 'retention',
			options -> 'failed_retention') ~ '^("[1-9][0-9]{0,8}s")*$'
		AND concat(options -> 'backoff')
			~ '^$|^[{]("jitter": 0[.][0-9]+, |)"initial": "[1-9][0-9]{0,3}s", "maximum": "[1-9][0-9]{0,3}s"(, "multiplier": [1-9]([.][0-9]+|)|)[}]$'
	THEN
		id := options ->> 'task_id';
		IF coalesce(options -> 'key', options -> 'unique', options -> 'on_finish') IS NOT NULL
			OR concat(options -> 'metadata') !~ '^$|^[{]"reparto-default-failed-retention": "[0-9]{1,10}"[}]$'
		THEN
			options := (options - '{key, unique, metadata, on_finish}'::text[]) || reparto_outbox.normal_object('',
				jsonb_build_object('key', options -> 'key', 'unique', options -> 'unique',
					'metadata', options -> 'metadata', 'on_finish', options -> 'on_finish'),
				'{"key": "key", "unique": "unique", "metadata": "metadata", "onfinish": "on_finish"}');
		END IF;
	ELSIF options <> '{}' THEN
		options := reparto_outbox.normal_object('', options, '{
			"taskid": "task_id", "id": "task_id", "key": "key", "metadata": "metadata", "priority": "priority",
			"runat": "run_at", "delay": "delay", "expiretime": "expire_time", "expireat": "expire_time", "timetolive": "time_to_live", "ttl": "time_to_live",
			"maxattempts": "max_attempts", "backoff": "backoff", "attempttimeout": "attempt_timeout",
			"retention": "retention", "failedretention": "failed_retention", "onfinish": "on_finish", "after": "after", "manual": "manual",
			"unique": "unique", "uniqueuntilstart": "unique_until_start"}');
		id := nullif(options ->> 'task_id', '');
		problem := CASE
			WHEN options -> 'run_at' IS NOT NULL AND options -> 'delay' IS NOT NULL THEN 'options: give run_at or delay, not both'
			WHEN options -> 'expire_time' IS NOT NULL AND options -> 'time_to_live' IS NOT NULL THEN 'options: give expire_time or time_to_live, not both'
			WHEN options #> '{after,pipe}' = 'true' AND octet_length(payload) > 0 THEN 'options: give after.pipe or a payload, not both'
			WHEN options #> '{after,task_ids}' @> to_jsonb(id) THEN 'option after: it must not name the task itself'
			WHEN options ->> 'unique' <> '' AND options -> 'after' IS NOT NULL THEN 'options: give unique or after, not both'
			-- A unique job of the Go SDK has its value at the end of its key.
			WHEN options -> 'unique_until_start' = 'true' AND concat(options ->> 'unique') = '' AND concat(options ->> 'key') !~ '#[0-9a-f]{32}$'
				THEN 'option unique_until_start: give unique too'
		END;
	END IF;
	IF problem IS NOT NULL THEN
		RAISE invalid_parameter_value USING MESSAGE = 'reparto_outbox: invalid ' || problem;
	END IF;
	-- A UUIDv7 is a random UUID that begins with the time, and has two more bits set in its version.
	id := coalesce(id, encode(set_bit(set_bit(overlay(uuid_send(gen_random_uuid())
		PLACING substring(int8send((extract(epoch FROM clock_timestamp()) * 1000)::bigint) FROM 3) FROM 1 FOR 6), 52, 1), 53, 1), 'hex')::uuid::text);
	INSERT INTO reparto_outbox.task (id, function, payload, options) VALUES (id, function, payload, options);
	RETURN id;
END $body$;

-- As enqueue_bytes, with a text as UTF-8.
CREATE OR REPLACE FUNCTION reparto_outbox.enqueue(function text, payload text, options jsonb DEFAULT '{}') RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $body$
BEGIN
	RETURN reparto_outbox.enqueue_bytes(function, convert_to(payload, 'UTF8'), options);
END $body$;

-- Adds a signal to the transaction of the caller, and returns its ID. It needs the right to enqueue_bytes.
CREATE OR REPLACE FUNCTION reparto_outbox.send_bytes(task_id text, signal text, value bytea, signal_id text DEFAULT NULL) RETURNS text
LANGUAGE plpgsql AS $body$
BEGIN
	RETURN reparto_outbox.enqueue_bytes('signal', value, jsonb_build_object('task_id', task_id, 'signal', signal, 'signal_id', signal_id));
END $body$;

-- As send_bytes, with a text as UTF-8. It needs the right to enqueue.
CREATE OR REPLACE FUNCTION reparto_outbox.send(task_id text, signal text, value text DEFAULT '', signal_id text DEFAULT NULL) RETURNS text
LANGUAGE plpgsql AS $body$
BEGIN
	RETURN reparto_outbox.enqueue('signal', value, jsonb_build_object('task_id', task_id, 'signal', signal, 'signal_id', signal_id));
END $body$;

-- Both also take integers and UUIDs as IDs, and send takes JSON as its value. An argument without a type is a text.
-- Only texts have defaults, or a call that leaves them out would be ambiguous.
FOR variant IN
	SELECT * FROM unnest(ARRAY['text', 'bigint', 'uuid']) task_type, unnest(ARRAY['text', 'bigint', 'uuid']) id_type,
		(VALUES ('send', 'text', 'text'), ('send', 'json', 'text'), ('send', 'jsonb', 'text'), ('send_bytes', 'bytea', 'bytea'))
			v (name, value_type, sent_as)
	WHERE (task_type, id_type, value_type) <> ('text', 'text', sent_as)
LOOP
	EXECUTE concat('CREATE OR REPLACE FUNCTION reparto_outbox.', variant.name, '(task_id ', variant.task_type,
		', signal text, value ', variant.value_type,
		CASE WHEN (variant.value_type, variant.id_type) = ('text', 'text') THEN ' DEFAULT ' || quote_literal('') END,
		', signal_id ', variant.id_type, CASE variant.id_type WHEN 'text' THEN ' DEFAULT NULL' END,
		') RETURNS text LANGUAGE sql AS ', quote_literal(concat('SELECT reparto_outbox.', variant.name,
			'(task_id::text, signal, value::', variant.sent_as, ', signal_id::text)')));
END LOOP;

-- An upgrade keeps the grants. It also keeps option_problem of version 1, which a running call may need.
IF is_new THEN
	REVOKE ALL ON FUNCTION reparto_outbox.enqueue, reparto_outbox.enqueue_bytes FROM PUBLIC;
END IF;
GRANT EXECUTE ON FUNCTION reparto_outbox.version, reparto_outbox.schema_version TO PUBLIC;
-- enqueue_bytes calls these as its owner, and another role may be running this statement.
SELECT p.proowner INTO definer FROM pg_proc p WHERE p.oid = 'reparto_outbox.enqueue_bytes(text, bytea, jsonb)'::regprocedure;
FOREACH routine IN ARRAY ARRAY['schema_version', 'seconds', 'normal_object', 'normal_option', 'add_signal'] LOOP
	EXECUTE concat('ALTER FUNCTION reparto_outbox.', routine, ' OWNER TO ', definer);
END LOOP;
FOR sender IN SELECT p.oid FROM pg_proc p WHERE p.pronamespace = to_regnamespace('reparto_outbox') AND p.proname IN ('send', 'send_bytes') LOOP
	EXECUTE concat('GRANT EXECUTE ON FUNCTION ', sender, ' TO PUBLIC');
	EXECUTE concat('ALTER FUNCTION ', sender, ' OWNER TO ', definer);
END LOOP;
END $install$;
