package file

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"reparto/internal/core/task"
	"reparto/internal/store/faultfs"
	"reparto/internal/store/segment"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// rotations are the operations with which the database replaces its files during normal
// use.
var rotations = []struct {
	op   faultfs.Op
	name string
}{
	{faultfs.Create, ".sst"}, {faultfs.Write, ".sst"}, {faultfs.Sync, ".sst"}, {faultfs.Close, ".sst"}, {faultfs.Remove, ""},
	{faultfs.Write, "MANIFEST"}, {faultfs.Sync, "MANIFEST"}, {faultfs.Sync, "data"}, {"", ""},
	{faultfs.Create, segment.Suffix}, {faultfs.Write, segment.Suffix}, {faultfs.Sync, segment.Suffix}, {faultfs.Close, segment.Suffix},
}

// TestWrite_AnyOperationFails_LosesNothing covers operations that fail once, until the
// disk is repaired, or after they took effect. Each may end the instance of the
// database, but never the process, and leaves no goroutine behind. All acknowledged
// writes survive.
func TestWrite_AnyOperationFails_LosesNothing(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	t.Run("fault", func(t *testing.T) { // returns after all parallel subtests
		for _, r := range rotations {
			for _, kind := range []faultfs.Kind{faultfs.Fails, faultfs.FailsAfter} {
				for _, times := range testkit.Scale([]int{0}, []int{1}) {
					if kind == faultfs.FailsAfter && times == 0 {
						continue // the same as without an effect
					}
					f := faultfs.Fault{Op: r.op, Name: r.name, Kind: kind, Times: times}
					t.Run(f.String(), func(t *testing.T) {
						t.Parallel()
						outlive(t, f)
					})
				}
			}
		}
	})
}

// outlive writes until the store has met the fault, repairs the disk, and checks all
// acknowledged writes.
func outlive(t *testing.T, f faultfs.Fault) {
	t.Helper()
	mem := vfs.NewCrashableMem()
	disk := faultfs.New(mem)
	s := openWith(t, "data", Options{FS: disk.FS(), Memory: 2 << 20})
	var acknowledged []string
	n := 0
	write := func(ctx context.Context) error {
		n++
		r := storetest.Small(fmt.Sprintf("t-%05d", n), task.Queued)
		r.Payload = make([]byte, [...]int{minApartBytes - 1, minApartBytes - 1, 60 << 10}[n%3]) // for tables and segments
		if _, err := s.Write(ctx, []task.Change{storetest.New(r)}); err != nil {
			return err
		}
		acknowledged = append(acknowledged, r.ID)
		return nil
	}
	for range 40 {
		if err := write(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	hit := disk.Break(f)
	for met, more := false, 3; more > 0; {
		select {
		case <-hit:
			met = true
		default:
		}
		if met {
			more--
		}
		if n > 2000 {
			t.Fatal("the fault was never met")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_ = write(ctx) // only acknowledged writes matter
		cancel()
	}
	disk.Mend()
	storetest.Write(t, s)
	if err := write(t.Context()); err != nil {
		t.Errorf("after the disk was mended: %v", err)
	}
	after := open(t, "data", mem.CrashClone(vfs.CrashCloneCfg{}))
	for _, id := range acknowledged {
		for _, store := range []*Store{s, after} {
			r, err := store.Get(t.Context(), id)
			if err != nil && store == s { // the database may notice the fault only now
				storetest.Write(t, s)
				r, err = store.Get(t.Context(), id)
			}
			if err != nil || r == nil {
				t.Fatalf("%s of %d is lost: %v, %v", id, len(acknowledged), r, err)
			}
		}
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if err := after.Close(); err != nil {
		t.Error(err)
	}
}
