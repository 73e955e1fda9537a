package e2e

import (
	"cmp"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"reparto/client/admin"
	"reparto/internal/test/testkit"
)

// TestCheckpoint_UnderLoad_RestoresWhatWasAcknowledged makes a checkpoint while clients
// and workers are busy, and restores it by an export and an import. A balancer on the
// restored store must keep all promises that clients knew of when the checkpoint was
// made.
func TestCheckpoint_UnderLoad_RestoresWhatWasAcknowledged(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	seed := cmp.Or(*crashSeed, rand.Uint64())
	t.Logf("again: go test -C internal/lab ./e2e -run %s -crash.seed %d", t.Name(), seed)
	c := startCluster(t, rand.New(rand.NewPCG(seed, 6)))
	m := newModel(c.journals)
	c.load = startLoad(t, c.address, m, seed)
	m.grow(t, 300)

	known := m.copy()
	asker := c.load.dial()
	defer asker.Close()
	dir, err := admin.New(asker).Checkpoint(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	known.mayHaveChanged(m.copy())
	m.grow(t, 100) // these tasks are not in the copy
	c.load.stop()
	c.killBalancer()

	export := start(t, "client", "store", "export", dir)
	if code := export.Exit(); code != 0 {
		t.Fatalf("export: exit code %d", code)
	}
	restored := filepath.Join(t.TempDir(), "restored")
	if code := startIn(t, strings.NewReader(export.Stdout()), "client", "store", "import", restored).Exit(); code != 0 {
		t.Fatalf("import: exit code %d", code)
	}
	c.dir = "file:" + restored
	c.startBalancer()
	known.check(t, c.address)
	t.Logf("%d of %d acknowledged tasks were in the copy", known.acked, m.acked)
}

// mayHaveChanged removes expectations about tasks that clients cancelled or retried
// between the two copies: the checkpoint may contain either state.
func (m *model) mayHaveChanged(later *model) {
	for id, p := range m.tasks {
		after := later.tasks[id]
		p.mayCancel = after.mayCancel
		if after.retries != p.retries {
			p.retries, p.outcome, p.cancelled = after.retries, "", time.Time{}
		}
	}
	m.bans = nil // the copy may contain a pause that ended later
}
