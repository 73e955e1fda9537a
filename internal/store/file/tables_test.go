package file

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/store/storetest"
)

func TestFlush_KeysOfSeveralPrefixes_GoIntoSeparateTables(t *testing.T) {
	s := open(t, t.TempDir(), nil)
	storetest.Write(t, s, append(tasksOf(0, 10, 9), storetest.Cold("queued", storetest.QueueShelf, 1), storetest.Cold("delayed", storetest.DelayedShelf, 2))...)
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
		if prefixes = append(prefixes, from[0]); from[0] != to[0] || from[0] == 'W' && !slices.Equal(from[:stateHead], to[:stateHead]) {
			t.Errorf("a table has the keys from %q to %q", from, to)
		}
	}
	if !slices.Contains(prefixes, contentPrefix[0]) {
		t.Errorf("the tables begin with %q, and none with the payloads", prefixes)
	}
}

func TestColumn_LongIndex_EndsATableWithItsStripe(t *testing.T) {
	tables := make([]pebble.SSTableInfo, 10)
	for i := range tables {
		tables[i].Size, tables[i].Smallest.UserKey = stripeBytes/4, []byte{'U', '9' - byte(i)}
	}
	var in instance
	in.stripes.starts.Store(new(stripeStarts(tables)))
	for start, want := range map[string]string{"E": "F", "U0": "U4", "U4": "U8", "U9": "V"} {
		if _, end, err := in.column([]byte(start)); err != nil || string(end) != want {
			t.Errorf("a table from %s ends at %s, want %s; error %v", start, end, want, err)
		}
	}
}
