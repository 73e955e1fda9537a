package watch

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/mail"
)

// world is the store and the other balancers. Journal 1 is this balancer's, and all tasks are in 2.
type world struct {
	mail.Store
	mail.Roster
	*Watcher
	hang atomic.Int64 // how long the next query takes

	mu      sync.Mutex
	holder  string
	state   task.State
	err     error
	here    bool
	asked   []string
	queries int
	most    int // unless 0, a query for more tasks times out
	events  []Kind
}

func (w *world) do(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) Own() task.JournalInfo { return w.Journal(1) }
func (w *world) Loaded(uint32) bool    { return true }

func (w *world) Journal(id uint32) (j task.JournalInfo) {
	if id != 0 {
		w.do(func() { j.ID, j.Mine, j.Holder = id, id == 1, w.holder })
	}
	return j
}

func (w *world) Send(_ context.Context, messages []task.Message) error {
	w.do(func() { w.asked = append(w.asked, w.holder+string(messages[0].Body)) })
	return nil
}

func (w *world) GetMany(_ context.Context, ids []string) (found []task.Record, _ error) {
	time.Sleep(time.Duration(w.hang.Swap(0)))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queries++
	if w.most > 0 && len(ids) > w.most {
		return nil, context.DeadlineExceeded
	}
	for _, id := range ids {
		if w.state != task.None {
			found = append(found, task.Record{Task: task.Task{ID: id}, State: w.state, Journal: task.Journal{ID: 2}})
		}
	}
	return found, w.err
}

func (w *world) subscribe(id string, journal uint32, p Pace) *Subscription {
	return w.Subscribe(id, &task.Record{Journal: task.Journal{ID: journal}}, p, func(e Event) {
		w.do(func() { w.events = append(w.events, e.Kind) })
	})
}

// polls lets n polls pass, and calls check.
func (w *world) polls(n time.Duration, check func()) {
	time.Sleep(n*Interval + 2*batchPause)
	w.do(check)
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w, log := &world{holder: "b", state: task.Queued}, slog.New(slog.DiscardHandler)
		w.Watcher = New(w, mail.NewBox(w, w, &mail.AnswerLimit{Usual: time.Second}, log), func(string) (here bool) {
			w.do(func() { here = w.here })
			return here
		}, log)
		go w.Run(t.Context())
		test(t, w)
	})
}

func TestWatcher_SeveralSubscribers_AsksEachHolderOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const request = `{"IDs":["t"],"From":1}`
		want := func(asked ...string) func() {
			return func() {
				if !slices.Equal(w.asked, asked) {
					t.Errorf("asked %q, want %q", w.asked, asked)
				}
				w.asked = nil
			}
		}
		own := w.subscribe("own", 1, Foreground)
		w.polls(0, want())
		own.Stop()
		w.subscribe("t", 2, Foreground)
		w.subscribe("t", 2, Background)
		w.polls(3, want("b"+request))
		w.do(func() { w.holder = "adopter" })
		w.polls(3, want("adopter"+request))
		w.reported([]string{"t"})
		w.polls(3, want())
		w.subscribe("t", 2, Foreground) // after a retry
		w.polls(3, want("adopter"+request))
	})
}

func TestWatcher_TaskChanges_SubscriberGetsEachEvent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.subscribe("t", 2, Background)
		w.reported([]string{"t", "unknown"})
		w.Watcher.Loaded(2)
		w.Watcher.Loaded(3)
		w.polls(1, func() { w.state = task.None })
		w.polls(1, func() { w.err = errors.New("no connection") })
		w.polls(1, func() { w.here = true })
		w.polls(1, func() {
			if want := []Kind{Reported, Reported, Found, Missing, Unreadable, Here}; !slices.Equal(w.events, want) || w.queries != 3 {
				t.Errorf("events %v after %d queries, want %v after 3", w.events, w.queries, want)
			}
		})
	})
}

func TestWatcher_QueryHangs_NextPollsComeInTime(t *testing.T) {
	for _, pace := range []Pace{Foreground, Background} {
		inWorld(t, func(t *testing.T, w *world) {
			w.subscribe("t", 2, pace)
			w.hang.Store(int64(5 * Interval))
			w.polls(9, func() {
				if w.queries != 4 {
					t.Errorf("pace %d: %d queries, want 4", pace, w.queries)
				}
			})
		})
	}
}

func TestSubscription_Stop_EndsOnlyItsOwnEvents(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		all := []*Subscription{w.subscribe("t", 2, Foreground), w.subscribe("t", 2, Foreground), w.subscribe("t", 2, Foreground)}
		for stopped, i := range []int{0, 2, 1} {
			all[i].Stop()
			all[i].Stop()
			w.polls(1, func() {
				if left := 2 - stopped; len(w.events) != left || w.queries != min(left, 1) {
					t.Errorf("%d events and %d queries for %d subscriptions", len(w.events), w.queries, left)
				}
				w.events, w.queries = nil, 0
			})
		}
		if w.Len() != 0 {
			t.Error("the task is still watched")
		}
	})
}

func TestWatcher_LargeQueriesTimeOut_FindsAllTasksInSmallOnes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.do(func() { w.most = 100 })
		for i := range 500 {
			w.subscribe(strconv.Itoa(i), 2, Background)
		}
		w.polls(10, func() { w.events = nil })
		w.polls(1, func() {
			if len(w.events) < 500 || slices.Contains(w.events, Unreadable) {
				t.Errorf("%d events, want each task to be found", len(w.events))
			}
		})
	})
}
