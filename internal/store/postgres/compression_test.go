package postgres

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func TestWrite_LargeText_IsCompressedIfTheServerHasTheMethod(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	upgraded := func(method string) string {
		url := ofVersion(t, 7)
		execute(t, url, "TRUNCATE reparto.outcome")
		execute(t, url, strings.ReplaceAll(steps[7].sql, "lz4", method)+"UPDATE reparto.meta SET version = 8")
		return url
	}
	for url, method := range map[string]string{database(t): "lz4", upgraded("lz4"): "lz4", upgraded("absent"): "absent"} {
		s, conn := open(t, url, "a"), session(t, url)
		text := bytes.Repeat([]byte(`{"name": "value"}`), 1000)
		for _, state := range []task.State{task.Queued, task.Succeeded} {
			r := storetest.Small(state.String(), state)
			if r.Payload = text; state.Terminal() {
				r.Outcome.Result, r.ForgetAt = text, time.Now().Add(time.Hour)
			}
			storetest.Write(t, s, storetest.New(r))
			got, err := s.Get(t.Context(), r.ID)
			if err != nil || !bytes.Equal(got.Payload, text) || !bytes.Equal(got.Outcome.Result, r.Outcome.Result) {
				t.Errorf("%v: the task has changed; error %v", state, err)
			}
		}
		want := ask(t, conn, `SELECT (3 * count(*))::text FROM pg_settings
WHERE name = 'default_toast_compression' AND '`+method+`' = ANY(enumvals)`)
		got := ask(t, conn, `SELECT count(*)::text FROM reparto.task t, reparto.outcome o,
unnest(ARRAY[pg_column_size(t.payload), pg_column_size(o.payload), pg_column_size(o.result)]) size WHERE size < 1000`)
		if got != want {
			t.Errorf("%s: %s values are compressed, want %s", method, got, want)
		}
	}
}
