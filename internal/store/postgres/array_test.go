package postgres

import (
	"testing"
	"time"
)

func TestArray_EachType_ArrivesUnchanged(t *testing.T) {
	t.Parallel()
	var texts, bytes, small, large, times, empty array
	texts.AddString("")
	texts.AddString("ñ")
	bytes.AddBytes(nil)
	bytes.AddBytes([]byte{})
	bytes.AddBytes([]byte{0, 255})
	small.AddInt16(-2)
	large.AddInt32(1<<31 - 1)
	times.AddTime(time.Date(2026, 3, 8, 2, 30, 0, 1000, time.UTC))
	times.AddTime(time.Time{})
	s := open(t, database(t), "a")
	for condition, a := range map[string]*array{
		`$1::text[] = ARRAY['', 'ñ']`:                                   &texts,
		`$1::bytea[] = ARRAY[NULL, '', '\x00ff'::bytea]`:                &bytes,
		`$1::smallint[] = '{-2}'`:                                       &small,
		`$1::int[] = '{2147483647}'`:                                    &large,
		`$1::timestamptz[] = '{2026-03-08T02:30:00.000001Z, infinity}'`: &times,
		`$1::int[] = '{}'`:                                              &empty,
	} {
		var holds bool
		if err := s.reads.QueryRow(t.Context(), "SELECT "+condition, a).Scan(&holds); err != nil || !holds {
			t.Errorf("%s: %v, %v", condition, holds, err)
		}
	}
}
