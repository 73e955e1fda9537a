package compat

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/archive"
	"reparto/internal/store/file"
	"reparto/internal/store/memory"
	"reparto/internal/store/postgres"
	"reparto/internal/store/record"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// notStored are the fields of a record that stores do not keep. All others must come back.
var notStored = []string{
	"TakesBlob", "BlobIsBody", "AtMostOnce", "Stream", "Foreign", "ForeignInputs", "ForeignRepeat", "ForeignCounted", "Outcome.LossCounted", // only of submitted tasks
	"UploadResultAbove", "Request", // only of calls by plain HTTP
	"HasMethodLimit", "Relayed", "HasNoTimeLimit", // only of the calls of gRPC methods
	"Outcome.Metadata", "Outcome.Failure.Status", "Attempts.Failure.Status", // only for a caller that waits
	"Outcome.Failure.Stack",         // its attempt has it
	"ListedAttempt",                 // only in listings
	"Journal",                       // a shared store sets it
	"Graced", "Abandoned", "Damage", // only on the way from a store to the state
	"Durable.FixedDeadline", // only until the task is accepted
}

// filled returns a task in which every stored field is set.
func filled(t *testing.T, state task.State) *task.Record {
	t.Helper()
	r := &task.Record{}
	testkit.Fill(t, r, notStored...)
	r.ID, r.State, r.Fingerprint, r.PayloadBytes = state.String(), state, r.Content(), len(r.Payload)
	r.Durable.Unknown = "\x7f\x02hi" // field 127, which may be skipped
	if r.Outcome.State = state; !state.Terminal() {
		r.Outcome, r.Finished, r.ForgetAt = task.Outcome{}, time.Time{}, time.Time{}
	}
	return r
}

// durableStores prepare an empty store. Each call of open closes the store before, and opens it again.
var durableStores = map[string]func(*testing.T) (open func() storetest.Store){
	"file": func(t *testing.T) func() storetest.Store {
		fs := vfs.NewMem()
		return reopening(t, func() (storetest.Store, func() error, error) {
			s, err := file.Open(t.Context(), "data", file.Options{FS: fs})
			return s, s.Close, err
		})
	},
	"postgres": func(t *testing.T) func() storetest.Store {
		url := servers.SharedPostgres(t).Copy(t, "template0")
		return reopening(t, func() (storetest.Store, func() error, error) {
			s, err := postgres.Open(t.Context(), url, postgres.Options{Node: "a", Migrate: true})
			return s, func() error { return s.Close(time.Minute) }, err
		})
	},
}

func reopening(t *testing.T, open func() (storetest.Store, func() error, error)) func() storetest.Store {
	closeLast := func() error { return nil }
	t.Cleanup(func() { _ = closeLast() })
	return func() storetest.Store {
		if err := closeLast(); err != nil {
			t.Fatal(err)
		}
		s, closeIt, err := open()
		if err != nil {
			t.Fatal(err)
		}
		closeLast = closeIt
		return s
	}
}

func wantAllFields(t *testing.T, where string, s storetest.Store, records ...*task.Record) {
	t.Helper()
	for _, want := range records {
		got, err := s.Get(t.Context(), want.ID)
		if err != nil || got == nil {
			t.Fatalf("%s: task %s: %v, %v", where, want.ID, got, err)
		}
		for _, line := range testkit.Differences(got, want, notStored...) {
			t.Errorf("%s: task %s: %s", where, want.ID, line)
		}
	}
}

func TestStores_EveryField_ComesBack(t *testing.T) {
	queued, failed := filled(t, task.Queued), filled(t, task.Failed)
	stores := map[string]func(*testing.T) func() storetest.Store{
		"memory": func(*testing.T) func() storetest.Store {
			s := memory.New()
			return func() storetest.Store { return s }
		},
		"file": durableStores["file"], "postgres": durableStores["postgres"],
	}
	for name, prepare := range stores {
		t.Run(name, func(t *testing.T) {
			open := prepare(t)
			s := open()
			storetest.Write(t, s, storetest.New(queued), storetest.New(failed))
			storetest.Write(t, s, storetest.Later(queued, task.Queued))
			s = open()
			wantAllFields(t, "get", s, queued, failed)

			page, _, err := s.Load(t.Context(), task.Page{Limit: 2})
			if err != nil || len(page) != 1 {
				t.Fatalf("load: %d tasks, %v", len(page), err)
			}
			for _, line := range testkit.Differences(&page[0], queued, append([]string{"Payload", "Metadata"}, notStored...)...) {
				t.Errorf("load: %s", line)
			}

			copied := memory.New()
			if _, err := archive.Copy(t.Context(), s, copied, func(archive.Counts) {}); err != nil {
				t.Fatal(err)
			}
			wantAllFields(t, "copy", copied, queued, failed)
			wantAllFields(t, "archive", throughArchive(t, s), queued, failed)
		})
	}
}

func throughArchive(t *testing.T, s storetest.Store) storetest.Store {
	t.Helper()
	var b bytes.Buffer
	to := memory.New()
	if _, err := archive.Export(t.Context(), s, &b, func(archive.Counts) {}); err != nil {
		t.Fatal(err)
	}
	if _, err := archive.Import(t.Context(), to, &b, func(archive.Counts) {}); err != nil {
		t.Fatal(err)
	}
	return to
}

// A balancer that skipped such a task in Load would report its journal as done. It must fail
// instead, and leave the task for a newer balancer.
func TestStores_TaskOfANewerBalancer_IsRefusedAndKept(t *testing.T) {
	newer := storetest.Full("newer", task.Queued)
	newer.Durable.Unknown = "\xff\x00" // field 127, which must be known
	for name, prepare := range durableStores {
		t.Run(name, func(t *testing.T) {
			open := prepare(t)
			storetest.Write(t, open(), storetest.New(newer))
			for range 2 {
				s := open()
				_, _, loadErr := s.Load(t.Context(), task.Page{Limit: 1})
				_, getErr := s.Get(t.Context(), newer.ID)
				_, copyErr := archive.Copy(t.Context(), s, memory.New(), func(archive.Counts) {})
				if !errors.Is(loadErr, record.ErrNewer) || !errors.Is(getErr, record.ErrNewer) || !errors.Is(copyErr, record.ErrNewer) {
					t.Errorf("load: %v; get: %v; copy: %v; want a refusal from each", loadErr, getErr, copyErr)
				}
				page, _, err := s.List(t.Context(), task.Query{Limit: 2})
				if err != nil || len(page) != 1 || page[0].Durable.Unknown != newer.Durable.Unknown {
					t.Errorf("list: %+v, %v; want the task", page, err)
				}
			}
		})
	}
}
