package dashboard

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/client/admin"
)

// scene returns a state with three functions and two workers.
func scene(done int64, at time.Time) *Picture {
	return &Picture{
		At:     at,
		Server: admin.Server{Version: "v9", Store: "memory:", Queued: 7, Workers: 2, Limits: admin.Limits{MaxBytes: 1 << 30}},
		Functions: []admin.Function{
			{Name: "alpha", Queued: 1, FinishedRate: 5, RunTime: admin.Latency{Count: 1, P50: 2 * time.Millisecond, P99: 40 * time.Millisecond}},
			{Name: "beta", Queued: 6, FinishedRate: 3, Paused: true},
			{Name: "evil\x1b[31m", Queued: 0},
		},
		Workers: []admin.Worker{
			{ID: "w1", SessionID: "s1", Slots: 8, FreeSlots: 2, Done: done},
			{ID: "w2", SessionID: "s2", Slots: 8, FreeSlots: 8, Draining: true},
		},
	}
}

// screen is a live view without a terminal.
type screen struct {
	*testing.T
	m     *topModel
	asked []Action
}

func newScreen(t *testing.T) *screen {
	s := &screen{T: t}
	s.m = newTopModel("here:1", time.Second)
	s.m.act = func(a Action) (string, error) {
		s.asked = append(s.asked, a)
		return "asked to " + a.Verb + " " + a.Name, nil
	}
	s.send(tea.WindowSizeMsg{Width: 140, Height: 30})
	return s
}

// send passes a message to the view and, if the view returns an action, its result too.
func (s *screen) send(msg tea.Msg) {
	s.Helper()
	_, cmd := s.m.Update(msg)
	if _, key := msg.(tea.KeyPressMsg); !key || cmd == nil {
		return
	}
	if result, ok := cmd().(acted); ok {
		s.m.Update(result)
	}
}

func (s *screen) press(keys ...string) {
	s.Helper()
	special := map[string]rune{"tab": tea.KeyTab, "down": tea.KeyDown, "up": tea.KeyUp, "enter": tea.KeyEnter, "esc": tea.KeyEscape, "backspace": tea.KeyBackspace}
	for _, k := range keys {
		if code, ok := special[k]; ok {
			s.send(tea.KeyPressMsg{Code: code})
		} else {
			s.send(tea.KeyPressMsg{Code: rune(k[0]), Text: k})
		}
	}
}

func (s *screen) shows(wanted ...string) {
	s.Helper()
	for _, want := range wanted {
		if !strings.Contains(s.m.text(), want) {
			s.Errorf("%q is not on the screen:\n%s", want, s.m.text())
		}
	}
}

func (s *screen) hides(unwanted ...string) {
	s.Helper()
	for _, bad := range unwanted {
		if strings.Contains(s.m.text(), bad) {
			s.Errorf("%q is on the screen:\n%s", bad, s.m.text())
		}
	}
}

func TestTop_Balancer_ShowsFunctionsAndWorkers(t *testing.T) {
	s := newScreen(t)
	s.shows("looking at here:1")
	start := time.Now()
	s.send(looked{picture: scene(100, start)})
	s.shows("v9, serving", "7 queued", "alpha", "beta", "paused", "2ms/40ms", "6/8", "draining", `evil\x1b[31m`)
	s.hides("evil\x1b[31m")
	s.send(looked{picture: scene(150, start.Add(2*time.Second))})
	s.shows("25.0") // tasks per second: 50 in two seconds
}

func TestTop_Keys_SortAndFilter(t *testing.T) {
	s := newScreen(t)
	s.send(looked{picture: scene(1, time.Now())})
	before := func(a, b string) {
		t.Helper()
		if text := s.m.text(); strings.Index(text, a) > strings.Index(text, b) {
			t.Errorf("%s stands below %s:\n%s", a, b, text)
		}
	}
	before("alpha", "beta")
	s.press("s", "s") // by queue length, longest first
	s.shows("QUEUED↓")
	before("beta", "alpha")
	s.press("r")
	s.shows("QUEUED↑")
	before("alpha", "beta")
	s.press("/", "b", "e", "x", "backspace", "enter")
	s.shows("beta", `only names with "be"`)
	s.hides("alpha")
	s.press("/", "esc")
	s.shows("alpha")
}

// Nothing is paused or drained unless the user confirms with y.
func TestTop_Action_AsksFirst(t *testing.T) {
	s := newScreen(t)
	s.send(looked{picture: scene(1, time.Now())})
	s.press("p")
	s.shows("pause alpha? y/n")
	s.press("n")
	if s.shows("nothing was changed"); len(s.asked) > 0 {
		t.Fatalf("it did %v", s.asked)
	}
	s.press("down", "p")
	s.shows("resume beta? y/n")
	s.press("y")
	s.shows("asked to resume beta")
	s.press("d")
	s.shows("press tab first")
	s.press("tab", "d", "y")
	want := []Action{{"resume", "beta"}, {"drain", "w1"}}
	if len(s.asked) != 2 || s.asked[0] != want[0] || s.asked[1] != want[1] {
		t.Errorf("it did %v, want %v", s.asked, want)
	}
	s.m.act = func(Action) (string, error) { return "", status.Error(codes.PermissionDenied, "may not") }
	s.press("d", "y")
	s.shows("could not: may not")
}

// If the balancer is unreachable, the view keeps the last state, and continues when the
// balancer is back.
func TestTop_LostBalancer_KeepsTheLastView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScreen(t)
		gone := looked{err: status.Error(codes.Unavailable, "connection refused")}
		s.send(gone)
		s.shows("here:1 does not answer", "connection refused")
		s.send(looked{picture: scene(1, time.Now())})
		time.Sleep(3 * time.Second)
		s.send(gone)
		s.shows("alpha", "does not answer", "the view is 3s old")
		s.send(looked{picture: scene(2, time.Now())})
		s.hides("does not answer")
	})
}

func TestTop_AnySize_FitsWithHeaderTablesAndHints(t *testing.T) {
	s := newScreen(t)
	many := scene(1, time.Now())
	many.Server.Queued, many.Server.Bytes, many.Server.Store = 1e6, 1<<30, "file:/var/lib/reparto/data"
	for i := range 30 {
		many.Functions = append(many.Functions, admin.Function{Name: fmt.Sprint("images.resize-and-crop-", i), Queued: 1e5, OldestAge: 47 * time.Minute, FinishedRate: 12345.6, FreeSlots: 512})
		many.Workers = append(many.Workers, admin.Worker{ID: fmt.Sprint("worker_00a27b8", i), Address: "192.168.100.100:54321", Slots: 512, Done: 1e8})
	}
	for _, p := range []*Picture{scene(1, time.Now()), many} {
		s.send(looked{picture: p})
		s.send(tea.WindowSizeMsg{Width: 79, Height: 30})
		s.shows("79 by 30 is too small: want 80 by 24")
		for _, size := range []tea.WindowSizeMsg{{Width: 80, Height: 24}, {Width: 300, Height: 100}, {Width: 80, Height: 25}} {
			s.send(size)
			s.shows("alpha", "w1", "2 workers", "slots used", "FUNCTION", "QUEUED", "OUT/s", "WORKER", "SLOTS", "q quit")
			lines := strings.Split(s.m.text(), "\n")
			if len(lines) != size.Height {
				t.Errorf("%d lines in a window of %d:\n%s", len(lines), size.Height, s.m.text())
			}
			for _, line := range lines {
				if width := ansi.StringWidth(line); width > size.Width {
					t.Errorf("%d columns in a window of %d: %s", width, size.Width, line)
				}
			}
		}
	}
	s.press("?")
	s.shows("Any key goes back")
	s.press("x")
	s.shows("alpha")
}

// A filter holds for one table; the other still shows everything.
func TestTop_Filter_HoldsForOneTable(t *testing.T) {
	s := newScreen(t)
	s.send(looked{picture: scene(1, time.Now())})
	s.press("/", "b", "e", "enter")
	s.shows("beta", "w1", "w2", `only names with "be"`)
	s.hides("alpha")
	s.press("tab", "/", "2", "enter")
	s.shows("beta", "w2", `only names with "2"`)
	s.hides("w1")
	s.press("esc")
	s.shows("beta", "w1")
	s.hides("alpha")
}
