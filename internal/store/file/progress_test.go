package file

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/faultfs"
	"reparto/internal/store/segment"
	"reparto/internal/store/storetest"
)

func TestProgress_WriteWaits_AdvancesOnlyWhileTheDiskAnswers(t *testing.T) {
	const before, wait = time.Second, 10 * time.Second
	logHangs := faultfs.Fault{Op: faultfs.Sync, Name: segment.Suffix, Kind: faultfs.Hangs}
	tables := func(kind faultfs.Kind) faultfs.Fault {
		return faultfs.Fault{Op: faultfs.Sync, Name: ".sst", Kind: kind}
	}
	for name, c := range map[string]struct {
		fault         faultfs.Fault
		changes       int
		wait, wantAge time.Duration
	}{
		"the database computes":      {wait: wait},
		"the database is stuck":      {wait: 2 * maxApplying, wantAge: before + 2*maxApplying},
		"a table hangs":              {fault: tables(faultfs.Hangs), wait: wait, wantAge: before + wait},
		"tables fail":                {fault: tables(faultfs.Fails), wait: wait, wantAge: before + wait},
		"the log hangs":              {fault: logHangs, changes: progressStep - 1, wait: wait, wantAge: before + wait},
		"the log hangs after a step": {fault: logHangs, changes: progressStep, wait: wait, wantAge: wait},
	} {
		synctest.Test(t, func(t *testing.T) {
			disk := faultfs.New(vfs.NewMem())
			s := openWith(t, "data", Options{FS: disk.FS(), Memory: 2 << 20})
			storetest.Write(t, s, storetest.New(queued("old")))
			synctest.Wait()
			if c.fault.Kind != "" {
				disk.Break(c.fault)
			}
			in, computed, wrote := s.current.Load(), make(chan struct{}), make(chan error)
			if _, err := in.db.AsyncFlush(); err != nil {
				t.Fatal(err)
			}
			in.commits.start(in.ended, func() { <-computed })
			time.Sleep(before)

			changes := make([]task.Change, c.changes)
			for i := range changes {
				changes[i] = storetest.New(storetest.Small(fmt.Sprint(i), task.Queued))
			}
			go func() {
				_, err := s.Write(t.Context(), changes)
				wrote <- err
			}()
			time.Sleep(c.wait)
			if age := time.Since(s.Progress()); age != c.wantAge {
				t.Errorf("%s: the last progress was %v ago; want %v", name, age, c.wantAge)
			}
			disk.Mend()
			close(computed)
			if err := <-wrote; err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
