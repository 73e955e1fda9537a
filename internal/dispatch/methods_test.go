package dispatch

import (
	"fmt"
	"testing"
)

func TestMethods_WorkersDisagree_IsNotRepeatable(t *testing.T) {
	var m Methods
	f := []string{"/a.B/C"}
	yes, no := &Registration{Functions: f, Repeatable: f}, &Registration{Functions: f}
	for i, step := range []struct {
		r     *Registration
		delta int
		want  bool
	}{{no, 1, false}, {no, -1, false}, {yes, 1, true}, {no, 1, false}, {no, -1, true}, {yes, -1, true}} {
		m.count(step.r, step.delta)
		if got, _ := m.Find(f[0]); got.Repeatable != step.want {
			t.Errorf("step %d: %+v", i, got)
		}
	}
}

func TestMethods_ManyWithdrawn_ForgetsTheOldest(t *testing.T) {
	var m Methods
	for i := range maxWithdrawn + 2 {
		r := &Registration{Functions: []string{fmt.Sprint("/a.B/", i)}}
		m.count(r, 1)
		if m.count(r, -1); i == 0 {
			m.count(r, 1) // it returns, and stays
		}
	}
	for name, want := range map[string]bool{"a.B": true, "/a.B/0": true, "/a.B/1": false, "/a.B/2": true} {
		if _, found := m.Find(name); found != want {
			t.Errorf("%s is found: %v", name, found)
		}
	}
}
