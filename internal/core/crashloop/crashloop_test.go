package crashloop

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func at(seconds int) time.Time { return time.Unix(int64(seconds), 0) }

func TestDetector_ThreeLosses_AreALoopOnlyOfOneWorker(t *testing.T) {
	for name, c := range map[string]struct {
		session func(i int) Session // is lost at second 10 i + 5
		want    []Loop
	}{
		"restarts under new IDs": {func(i int) Session {
			return Session{WorkerID: fmt.Sprint("w", i), Address: fmt.Sprint("10.0.0.7:", 4000+i), Joined: at(10 * i), Reason: "broken"}
		}, []Loop{{"w2", "10.0.0.7", "broken", 3, 5 * time.Second}}},
		"one ID on changing hosts": {func(i int) Session {
			return Session{WorkerID: "w", Address: fmt.Sprint("host", i), Reason: "silent"}
		}, []Loop{{"w", "host2", "silent", 3, 5 * time.Second}}},
		"workers that ran side by side": {func(i int) Session { return Session{WorkerID: fmt.Sprint("w", i)} }, nil},
		"other functions": {func(i int) Session {
			return Session{WorkerID: fmt.Sprint("w", i), Functions: []string{fmt.Sprint("f", i)}, Joined: at(10 * i)}
		}, nil},
	} {
		var d Detector
		for i := range 3 {
			d.Lost(at(10*i+5), c.session(i))
		}
		if got := d.Loops(at(30)); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
		if got := d.Loops(at(6).Add(Window)); got != nil {
			t.Errorf("%s: an hour after the first loss: %v", name, got)
		}
	}
}

func TestDetector_ManyLosses_AreBoundedAndHideNoLoop(t *testing.T) {
	var d Detector
	for range 2 * maxLosses {
		d.Lost(at(0), Session{WorkerID: "w"})
	}
	for i := range 2 * maxWorkers {
		d.Lost(at(1), Session{WorkerID: fmt.Sprint(i), Address: fmt.Sprint(i)})
	}
	if got := d.Loops(at(2)); len(got) != 1 || got[0].Losses != maxLosses || len(d.workers) != maxWorkers {
		t.Errorf("%v among %d workers", got, len(d.workers))
	}
}

func TestHostOf_EachForm_HasNoPort(t *testing.T) {
	for address, want := range map[string]string{"10.0.0.7:1": "10.0.0.7", "[::1]:1": "::1", "::1": "::1", "10.0.0.7": "10.0.0.7", "": ""} {
		if got := hostOf(address); got != want {
			t.Errorf("%q: got %q", address, got)
		}
	}
}
