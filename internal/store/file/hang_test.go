package file

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"go.uber.org/goleak"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// hangs makes a file system with a disk that stops answering.
type hangs struct {
	mu   sync.Mutex
	gate chan struct{}
	hung atomic.Bool // an operation has met the gate
}

func (h *hangs) wrap(fs vfs.FS) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		h.mu.Lock()
		gate := h.gate
		h.mu.Unlock()
		if gate != nil && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			h.hung.Store(true)
			<-gate
		}
		return nil
	}))
}

func (h *hangs) begin() (answer func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.gate = make(chan struct{})
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		close(h.gate)
		h.gate = nil
	}
}

// TestClose_DiskHangs_Returns: Close returns after its time limit, whichever
// operation hangs. Its goroutines end once the disk answers.
func TestClose_DiskHangs_Returns(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	for _, writes := range []bool{false, true} {
		h := &hangs{}
		mem := vfs.NewMem()
		s, err := Open(t.Context(), "data", Options{FS: h.wrap(mem), CloseLimit: 50 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		storetest.Write(t, s, storetest.New(queued("old")))
		s.writing <- <-s.writing // Write returns just before it gives the token back
		answer := h.begin()
		wrote := make(chan error, 1)
		if writes {
			go func() {
				_, err := s.Write(context.Background(), []task.Change{storetest.New(queued("t"))})
				wrote <- err
			}()
			testkit.Eventually(t, "the write waits for the disk", func() bool { return len(s.writing) == 0 && h.hung.Load() })
		}
		if err := s.Close(); err == nil || !strings.Contains(err.Error(), "has not answered for 50ms") {
			t.Fatalf("close: %v", err)
		}
		if _, err := s.Write(t.Context(), nil); err != errClosed {
			t.Errorf("a write after it: %v", err)
		}
		answer()
		if writes {
			if err := <-wrote; err != nil {
				t.Errorf("the write that was under way: %v", err)
			}
		}
		for limit := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
			again, err := Open(t.Context(), "data", Options{FS: mem})
			if err == nil {
				storetest.Want(t, again, "old", queued("old"))
				if err := again.Close(); err != nil {
					t.Fatal(err)
				}
				break
			}
			if time.Now().After(limit) {
				t.Fatalf("the directory was never given free: %v", err)
			}
		}
	}
}

// TestWrite_DamagedRecord_RefusesOnlyItsChanges: a change that needs the damaged record is refused, and all others
// are written.
func TestWrite_DamagedRecord_RefusesOnlyItsChanges(t *testing.T) {
	s := open(t, "data", vfs.NewMem())
	failed := storetest.Full("bad", task.Failed)
	storetest.Write(t, s, storetest.New(failed), storetest.New(queued("good")))
	key := appendFinishedKey(nil, task.Failed, "bad")
	if err := s.current.Load().db.Set(key, []byte{1, byte(task.Failed), 200}, pebble.NoSync); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		verdicts, err := s.Write(t.Context(), []task.Change{
			storetest.Later(queued("bad"), task.Failed), storetest.Later(storetest.Full("good", task.Running), task.Queued),
		})
		if err != nil || len(verdicts) != 2 {
			t.Fatal(verdicts, err)
		}
		for i, v := range verdicts {
			if refused := i == 0; refused != (v.Code == task.Refused) || refused != strings.Contains(v.Reason, "the data is damaged") {
				t.Errorf("change %d: %+v", i, v)
			}
		}
		storetest.Want(t, s, "good", storetest.Full("good", task.Running))
	}
}

// TestWrite_ManyAttempts_WritesEachOnce: each attempt writes only its own message, not the earlier
// ones again.
func TestWrite_ManyAttempts_WritesEachOnce(t *testing.T) {
	s := open(t, "data", vfs.NewMem())
	r := storetest.Small("t", task.Queued)
	storetest.Write(t, s, storetest.New(r))
	written := s.current.Load().segments.writer.Size
	first, was := written(), task.Queued
	step := func(state task.State, n int) {
		r.State = state
		c := storetest.Later(r, was)
		c.FromAttempt = n
		storetest.Write(t, s, c)
		was = state
	}
	const attempts = 30
	for n := 1; n <= attempts; n++ {
		r.Attempts = append(r.Attempts, task.Attempt{Number: n, Token: uint64(n), WorkerID: "worker", Started: storetest.Epoch})
		step(task.Running, n)
		r.Attempts[n-1].Ended = storetest.Epoch.Add(time.Second)
		r.Attempts[n-1].Failure = &task.Failure{Reason: "BROKEN", Message: strings.Repeat(fmt.Sprint(n%10), task.MaxFailureMessage), Retry: true}
		step(task.Scheduled, n)
	}
	if n := written() - first; n > attempts*task.MaxFailureMessage*3/2 {
		t.Errorf("%d attempts with messages of %d bytes cost %d bytes of log", attempts, task.MaxFailureMessage, n)
	}
	storetest.Want(t, s, "t", r)
	storetest.Write(t, s, task.Change{Forget: "t"})
	if left := keysOf(t, s); len(left) > 0 {
		t.Errorf("the keys %q are left of it", left)
	}
}

// TestResumedAttempt_LeavesNothingBehind: if the end of an attempt is undone, its long
// message is deleted at once, not only together with the task.
func TestResumedAttempt_LeavesNothingBehind(t *testing.T) {
	s := open(t, "data", vfs.NewMem())
	r := storetest.Small("t", task.Queued)
	r.Attempts = []task.Attempt{{Number: 1, Token: 1, Ended: storetest.Epoch, Failure: &task.Failure{Message: strings.Repeat("m", record.MessageInline+1)}}}
	storetest.Write(t, s, storetest.New(r))
	r.State, r.Attempts = task.Running, []task.Attempt{{Number: 1, Token: 1}}
	c := storetest.Later(r, task.Queued)
	c.FromAttempt, c.Resumed = 1, true
	storetest.Write(t, s, c)
	for _, k := range keysOf(t, s) {
		if strings.HasPrefix(k, messagePrefix) {
			t.Errorf("the message is still there, as %q", k)
		}
	}
}

// TestRead_DiskHangs_Returns: reads return when their context ends.
func TestRead_DiskHangs_Returns(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	s := open(t, "data", vfs.NewMem())
	defer s.Close()
	ctx, cancel := context.WithCancel(t.Context())
	hang := make(chan struct{})
	began := make(chan struct{})
	got := make(chan error, 1)
	go func() {
		_, err := reading(ctx, s, func(*instance) (int, error) { close(began); <-hang; return 0, nil })
		got <- err
	}()
	<-began
	cancel()
	if err := <-got; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	close(hang)
}
