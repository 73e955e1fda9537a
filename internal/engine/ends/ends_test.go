package ends

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
	"reparto/internal/store/memory"
)

// alertTime is how long a balancer takes for each task.
const alertTime = time.Millisecond

// scene is a Relay on a real store. It plays this balancer and one other.
type scene struct {
	*memory.Store
	t      *testing.T
	relay  *Relay
	writes uint64

	mu      sync.Mutex // guards what follows
	atPeer  map[string]bool
	alerted []string
	broken  string // the name of the call that fails
	slow    string // that of the call that times out if it asks for more than 100 rows
}

func play(t *testing.T, shared bool, script func(*scene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{Store: memory.New(), t: t, atPeer: map[string]bool{}}
		o := Options{Store: s, Holder: s, Writer: "here", ReadLimit: time.Second, Problems: &problem.Board{}}
		if shared {
			o.AlertPeer = s.alertPeer
		}
		s.relay = NewRelay(o)
		var running sync.WaitGroup
		running.Go(func() { s.relay.Run(t.Context()) })
		t.Cleanup(running.Wait)
		synctest.Wait()
		script(s)
	})
}

func (s *scene) breakCall(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.broken = name
}

func (s *scene) errorOf(call string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken == call {
		return errors.New(call + " fails")
	}
	return nil
}

func (s *scene) timeoutOf(call string, rows int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.slow == call && rows > 100 {
		return context.DeadlineExceeded
	}
	return nil
}

func (s *scene) ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error) {
	if err := cmp.Or(s.errorOf("ReadSettings"), s.timeoutOf("ReadSettings", r.Limit)); err != nil {
		return nil, err
	}
	return s.Store.ReadSettings(ctx, r)
}

func (s *scene) GetMany(ctx context.Context, ids []string) ([]task.Record, error) {
	if err := cmp.Or(s.errorOf("GetMany"), s.timeoutOf("GetMany", len(ids))); err != nil {
		return nil, err
	}
	return s.Store.GetMany(ctx, ids)
}

// List fails only after the first page.
func (s *scene) List(ctx context.Context, q task.Query) ([]task.Record, string, error) {
	if err := s.errorOf("List"); err != nil && q.Before != "" {
		return nil, "", err
	}
	if err := s.timeoutOf("List", q.Limit); err != nil {
		return nil, "", err
	}
	return s.Store.List(ctx, q)
}

func (s *scene) Alert(_ context.Context, ids []string) ([]string, error) {
	if err := s.errorOf("Alert"); err != nil {
		return nil, err
	}
	return s.alertAt(false, ids), nil
}

func (s *scene) alertPeer(_ context.Context, _ uint32, ids []string) ([]string, error) {
	if err := s.errorOf("AlertPeer"); err != nil {
		time.Sleep(5 * time.Second)
		return nil, err
	}
	return s.alertAt(true, ids), nil
}

func (s *scene) alertAt(peer bool, ids []string) (missed []string) {
	s.mu.Lock()
	for _, id := range ids {
		atPeer, exists := s.atPeer[id]
		if exists && atPeer == peer {
			s.alerted = append(s.alerted, id)
		} else {
			missed = append(missed, id)
		}
	}
	s.mu.Unlock()
	time.Sleep(time.Duration(len(ids)-len(missed)) * alertTime)
	return missed
}

func (s *scene) DeleteMarks(_ context.Context, names []string) error {
	if err := s.errorOf("DeleteMarks"); err != nil {
		return err
	}
	for _, name := range names {
		s.write(task.Change{Setting: &task.Setting{Kind: task.EndMark, Name: name}, Unset: true})
	}
	return nil
}

func (s *scene) write(c task.Change) {
	verdicts, err := s.Write(s.t.Context(), []task.Change{c})
	if err != nil || verdicts != nil {
		s.t.Errorf("a write has returned %v, %v", verdicts, err)
	}
}

// children stores n dormant children of a task.
func (s *scene) children(parent task.Parent, n int, atPeer bool) (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for range n {
		id := task.ChildID(parent.ID, time.Time{}, fmt.Sprint(len(s.atPeer)))
		r := &task.Record{Task: task.Task{ID: id, Function: "f", Durable: &task.Durable{}}, State: task.Queued}
		r.SetRun(task.Run{Parent: parent, Dormant: true})
		s.write(task.Change{Record: r, New: true})
		s.atPeer[id] = atPeer
		ids = append(ids, id)
	}
	return ids
}

// mark stores a mark like end for each parent, in one write of this balancer unless end names another.
func (s *scene) mark(end task.End, parents ...string) {
	s.writes++
	end.Write = s.writes
	if end.Writer == "" {
		end.Writer = "here"
		defer s.relay.Written(Batch{end.Queue, end.Write})
	}
	for _, end.ParentID = range parents {
		s.write(task.Change{Setting: &task.Setting{Kind: task.EndMark, Name: end.Name()}})
	}
}

// alertedAfter lets time pass, and returns all alerts in their order.
func (s *scene) alertedAfter(d time.Duration) []string {
	time.Sleep(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.alerted)
}

func (s *scene) hasMarks() bool {
	marks, _ := s.Store.ReadSettings(s.t.Context(), task.SettingRange{Kind: task.EndMark, Limit: 1})
	return len(marks) > 0
}

// wantDelivered verifies that exactly these tasks are alerted, and that no mark is left.
func (s *scene) wantDelivered(ids []string) {
	s.t.Helper()
	got := s.alertedAfter(time.Minute)
	slices.Sort(got)
	got = slices.Compact(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(ids))) || s.hasMarks() {
		s.t.Errorf("%d of %d tasks were alerted; marks are left: %t", len(got), len(ids), s.hasMarks())
	}
}

func TestRelay_ParentHasSeveralPagesOfChildren_AlertsAllThatEndWithIt(t *testing.T) {
	for _, n := range []int{0, fewChildren, fewChildren + 1, 2*pageSize + 1} {
		play(t, false, func(s *scene) {
			ids := s.children(task.Parent{ID: "p"}, n, false)
			s.children(task.Parent{ID: "p", Detached: true}, 1, false)
			s.children(task.Parent{ID: "other"}, 1, false)
			s.mark(task.End{ForChildren: true}, "p")
			s.wantDelivered(ids)
		})
	}
}

func TestRelay_SeveralPagesOfMarks_AlertsAllParents(t *testing.T) {
	for _, writer := range []string{"", "an-earlier-process"} {
		play(t, writer != "", func(s *scene) {
			ids := s.children(task.Parent{ID: "root"}, pageSize+1, false)
			s.mark(task.End{Writer: writer}, append(ids, "deleted", "damaged name")...)
			if got := len(s.alertedAfter(strayPause + 2*pageSize*alertTime)); got != len(ids) {
				s.t.Errorf("%d alerts for %d tasks", got, len(ids))
			}
			s.wantDelivered(ids)
		})
	}
}

func TestRelay_MoreQueuesThanOneRoundHas_AlertsAllParents(t *testing.T) {
	play(t, false, func(s *scene) {
		ids := s.children(task.Parent{ID: "root"}, roundSize+20, false)
		for i, id := range ids {
			s.mark(task.End{Queue: uint32(i)}, id)
		}
		s.wantDelivered(ids)
	})
}

func TestRelay_CallFails_KeepsTheMarkAndTriesAgain(t *testing.T) {
	for call, atPeer := range map[string]bool{
		"ReadSettings": false, "List": false, "Alert": false, "DeleteMarks": false, "GetMany": true, "AlertPeer": true,
	} {
		t.Run(call, func(t *testing.T) {
			play(t, atPeer, func(s *scene) {
				ids := s.children(task.Parent{ID: "p"}, 2*fewChildren, atPeer)
				s.breakCall(call)
				s.mark(task.End{ForChildren: true}, "p")
				time.Sleep(time.Minute)
				if !s.hasMarks() {
					s.t.Error("the mark is deleted")
				}
				s.breakCall("")
				s.wantDelivered(ids)
			})
		})
	}
}

func TestRelay_PeerIsAway_DelaysNoAlertHere(t *testing.T) {
	play(t, true, func(s *scene) {
		s.breakCall("AlertPeer")
		s.mark(task.End{}, s.children(task.Parent{ID: "root"}, 1, true)...)
		synctest.Wait()
		here := s.children(task.Parent{ID: "root"}, 1, false)
		s.mark(task.End{}, here...)
		if got := s.alertedAfter(time.Second); !slices.Equal(got, here) {
			s.t.Errorf("%v were alerted, want %v", got, here)
		}
	})
}

func TestRelay_ManyRunsOfOneFunctionEnd_AnotherFunctionWaitsOneRound(t *testing.T) {
	queueOf := func(function string) uint32 { return (&task.Task{Function: function}).EndQueue() }
	for _, atPeer := range []bool{false, true} {
		play(t, atPeer, func(s *scene) {
			var offers, all []string
			for i := range 40 {
				offers = append(offers, fmt.Sprint("offer", i))
				all = append(all, s.children(task.Parent{ID: offers[i]}, roundSize/10, atPeer)...)
			}
			order := s.children(task.Parent{ID: "root"}, 1, atPeer)[0]
			s.mark(task.End{Queue: queueOf("offer"), ForChildren: true}, offers...)
			synctest.Wait()
			s.mark(task.End{Queue: queueOf("order.approve")}, order)
			s.wantDelivered(append(all, order))
			if ahead := slices.Index(s.alertedAfter(0), order); ahead > 2*roundSize {
				s.t.Errorf("the order has waited for %d of %d other tasks", ahead, len(all))
			}
		})
	}
}

func TestRelay_LargeReadsTimeOut_AlertsAllInSmallOnes(t *testing.T) {
	for _, call := range []string{"ReadSettings", "List", "GetMany"} {
		t.Run(call, func(t *testing.T) {
			play(t, true, func(s *scene) {
				s.mu.Lock()
				s.slow = call
				s.mu.Unlock()
				ids := s.children(task.Parent{ID: "p"}, 600, true)
				s.mark(task.End{ForChildren: true}, "p")
				s.wantDelivered(ids)
			})
		})
	}
}
