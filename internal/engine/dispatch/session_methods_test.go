package dispatch

import (
	"fmt"
	"testing"
)

func TestMethods_WorkersDisagree_IsNotRepeatable(t *testing.T) {
	var d Dispatcher
	f := []string{"/a.B/C"}
	yes, no := &Registration{Functions: f, Repeatable: f}, &Registration{Functions: f}
	for i, step := range []struct {
		r     *Registration
		delta int
		want  bool
	}{{no, 1, false}, {no, -1, false}, {yes, 1, true}, {no, 1, false}, {no, -1, true}, {yes, -1, true}} {
		d.methods.count(step.r, sessionChange{offers: step.delta})
		if got, _ := d.FindMethod(f[0]); got.Repeatable != step.want {
			t.Errorf("step %d: %+v", i, got)
		}
	}
}

func TestMethods_ManyWithdrawn_ForgetsTheOldest(t *testing.T) {
	var d Dispatcher
	for i := range maxWithdrawn + 2 {
		r := &Registration{Functions: []string{fmt.Sprint("/a.B/", i)}}
		d.methods.count(r, sessionChange{offers: 1})
		if d.methods.count(r, sessionChange{offers: -1}); i == 0 {
			d.methods.count(r, sessionChange{offers: 1}) // it returns, and stays
		}
	}
	for name, want := range map[string]bool{"a.B": true, "/a.B/0": true, "/a.B/1": false, "/a.B/2": true} {
		if _, found := d.FindMethod(name); found != want {
			t.Errorf("%s is found: %v", name, found)
		}
	}
}
