package dispatch

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
)

// coldScript is the store and the holder of a coldReader. The test answers each read.
type coldScript struct {
	ColdStore
	reads    chan []string // the IDs of each read that has begun
	answers  chan error
	room     *group
	problems problem.Board
}

func (s *coldScript) ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error) {
	s.reads <- q.IDs
	select {
	case err := <-s.answers:
		return &task.ColdPages{}, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *coldScript) query(ids []string, _ int) (*task.ColdQuery, error) {
	return &task.ColdQuery{IDs: ids}, nil
}
func (s *coldScript) notLoaded() {}

func (s *coldScript) lookUpStarts(context.Context, *task.ColdPages) (func(), error) {
	return func() {}, nil
}

func (s *coldScript) loaded(*task.ColdPages) (map[string]bool, *group) {
	return map[string]bool{"gone": true}, s.room
}

func startColdReader(t *testing.T, room *group) (*coldReader, *coldScript) {
	s := &coldScript{reads: make(chan []string, 100), answers: make(chan error, 1), room: room}
	c := newColdReader(&Options{Cold: s, ReadLimit: time.Second, Log: slog.New(slog.DiscardHandler)}, s, &s.problems, t.Context().Done())
	go c.run(t.Context())
	return c, s
}

func TestColdReader_RecallsDuringARead_ShareBoundedReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := startColdReader(t, nil)
		c.wake()
		<-s.reads
		for i := range maxRecalls + 5 {
			go func() {
				if absent, err := c.recall(t.Context(), backlogID(i)); err != nil || !absent["gone"] {
					t.Errorf("recall %d: %v, %v", i, absent, err)
				}
			}()
		}
		synctest.Wait()
		for _, want := range []int{maxRecalls, 5} {
			s.answers <- nil
			if got := len(<-s.reads); got != want {
				t.Errorf("a read has %d IDs, want %d", got, want)
			}
		}
		s.answers <- nil
		synctest.Wait()
	})
}

func TestColdReader_StoreHangs_ReportsAStallUntilARetrySucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := startColdReader(t, nil)
		if _, err := c.recall(t.Context(), "a"); !errors.As(err, new(*StoreError)) || len(s.problems.Stalls()) != 1 {
			t.Fatalf("the error is %v, and the stalls are %v", err, s.problems.Stalls())
		}
		<-s.reads
		failed := time.Now()
		if <-s.reads; time.Since(failed) != firstRetry {
			t.Errorf("the retry came after %v", time.Since(failed))
		}
		s.answers <- nil
		if synctest.Wait(); len(s.problems.Stalls()) != 0 {
			t.Errorf("the stalls are still %v", s.problems.Stalls())
		}
	})
}

func TestColdReader_HolderNeedsRoom_ReadsAgainAfterTheWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		write := &group{done: make(chan struct{})}
		c, s := startColdReader(t, write)
		s.answers <- nil
		if _, err := c.recall(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		c.wake()
		if synctest.Wait(); len(s.reads) != 1 {
			t.Fatalf("%d reads before the write", len(s.reads))
		}
		close(write.done)
		if synctest.Wait(); len(s.reads) != 2 {
			t.Errorf("%d reads after the write", len(s.reads))
		}
	})
}
