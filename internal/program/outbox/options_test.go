//go:build unix

package outbox

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/worker/typed"
)

// optionValues returns JSON values for each option of the SQL function enqueue: first a typical value, then edge cases.
// enqueue skips its slow, full validation if the options pass a quick check against patterns. The edge cases test that
// this shortcut never changes the result.
func optionValues() map[string][]string {
	const mark = `"reparto-default-failed-retention":`
	durations := []string{`"60s"`, `"0s"`, `"01s"`, `"0.5s"`, `"999999999s"`, `"99999999999s"`, `"1m"`, `60`, `"1s\"\"1s"`}
	backoff := func(rest string) string { return `{"initial":"1s","maximum":"3600s"` + rest + `}` }
	return map[string][]string{
		"task_id":      {`"a-7"`, `7`, `"a b"`, `"ñ"`, `"a\n"`, `"a@finish-1"`, `"` + strings.Repeat("x", 129) + `"`},
		"max_attempts": {`20`, `0`, `100`, `101`, `-1`, `"7"`, `7.0`},
		"priority":     {`2`, `0`, `6`, `"2"`, `2.5`},
		"backoff": {
			backoff(`,"jitter":0.2`), backoff(`,"jitter":1.5`), backoff(`,"multiplier":2.0`), backoff(`,"multiplier":0.5`),
			backoff(`,"other":1`), `{"initial":"1s","maximum":"90000s"}`,
		},
		"delay": durations, "attempt_timeout": durations, "time_to_live": durations,
		"retention": durations, "failed_retention": durations,
		"key": {`"acme"`, `7`, `"\t"`}, "unique": {`"u"`, `7`},
		"metadata":  {`{` + mark + `"604800"}`, `{` + mark + `7}`, `{` + mark + `"1","":"b"}`, `{"a":"b"}`, `{"a":1}`, `{"":"b"}`},
		"on_finish": {`{"function":"g"}`, `"g"`, `"_g"`},
	}
}

// stored calls the SQL function enqueue with these options. It returns the options in the new row, or the text of the
// error.
func (s *shop) stored(options string) string {
	_, err := s.db.Exec(s.t.Context(), "SELECT reparto_outbox.enqueue('f', '', $1)", options)
	if err != nil {
		return err.Error()
	}
	return s.text("DELETE FROM reparto_outbox.task RETURNING concat(id = options ->> 'task_id', options)")
}

func TestEnqueue_QuickCheck_GivesTheResultOfTheFullOne(t *testing.T) {
	t.Parallel()
	quick, full := newShop(t), emptyShop(t)
	full.exec(earlierSchema(t, 6))
	values, random := optionValues(), rand.New(rand.NewPCG(1, 2))
	names := slices.Sorted(maps.Keys(values))
	edges := []string{`"id":"b"`, `"ttl":"1s"`, `"run_at":"2090-01-01"`, `"unique_until_start":true`, `"dealy":"1s"`}
	for _, name := range names {
		for _, value := range append(slices.Clone(values[name]), `null`, `""`, `[]`, `{}`, `true`) {
			edges = append(edges, fmt.Sprintf("%q:%s", name, value))
		}
	}
	for _, edge := range slices.Repeat(edges, 3) {
		options := "{"
		for _, name := range names {
			if name == "task_id" || random.IntN(2) == 0 {
				options += fmt.Sprintf("%q:%s,", name, values[name][0])
			}
		}
		options += edge + "}" // if the JSON has this key twice, the last value wins
		if got, want := quick.stored(options), full.stored(options); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", options, got, want)
		}
	}
}

func TestEnqueue_DefaultsOfAJob_NeedOnlyTheQuickCheck(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.exec("DROP FUNCTION reparto_outbox.normal_object")
	must(0, pgx.BeginFunc(t.Context(), s.db, func(tx pgx.Tx) error {
		_, err := typed.DefineJob[int]("f").EnqueueTx(t.Context(), nil, tx, 1, typed.Options{ID: "a"})
		return err
	}))(t)
	s.leaves("a")
}
