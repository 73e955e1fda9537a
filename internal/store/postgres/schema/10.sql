SET LOCAL lock_timeout = 200;

-- task.Task.Claim, while the task holds it. The row leaves this table with its outcome, so every release frees it.
-- No balancer sets the column before its index is valid.
ALTER TABLE reparto.task ADD claim bytea;

-- A large table gets the index afterwards, beside the writes.
DO $$
BEGIN
	IF pg_relation_size('reparto.task') < 1 << 18 THEN
		CREATE UNIQUE INDEX task_by_claim ON reparto.task (claim) WHERE claim IS NOT NULL;
	END IF;
END $$;
