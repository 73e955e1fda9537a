package file

import (
	"slices"
	"testing"

	"reparto/internal/store/storetest"
)

func TestFlush_KeysOfSeveralPrefixes_GoIntoSeparateTables(t *testing.T) {
	s := open(t, t.TempDir(), nil)
	storetest.Write(t, s, tasksOf(0, 10, 9)...)
	in, err := s.live()
	if err != nil {
		t.Fatal(err)
	}
	if err := in.flush(t.Context().Done()); err != nil {
		t.Fatal(err)
	}
	levels, err := in.db.SSTables()
	if err != nil {
		t.Fatal(err)
	}
	var prefixes []byte
	for _, table := range slices.Concat(levels...) {
		from, to := table.Smallest.UserKey, table.Largest.UserKey
		if prefixes = append(prefixes, from[0]); from[0] != to[0] {
			t.Errorf("a table has the keys from %q to %q", from, to)
		}
	}
	if !slices.Contains(prefixes, contentPrefix[0]) {
		t.Errorf("the tables begin with %q, and none with the payloads", prefixes)
	}
}
