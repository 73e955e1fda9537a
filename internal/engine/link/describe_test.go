package link

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/dispatch"
)

// versions are Descriptors that consist of their version.
type versions struct{ own, learnt, told atomic.Uint64 }

func (v *versions) Version() uint64 { return v.own.Load() }

func (v *versions) Own() *linkpb.Descriptions {
	v.told.Add(1)
	return &linkpb.Descriptions{Version: v.own.Load()}
}

func (v *versions) Learn(d *linkpb.Descriptions) (forget func()) {
	version := d.GetVersion()
	v.learnt.Store(version)
	return func() { v.learnt.CompareAndSwap(version, 0) }
}

func TestDescriptors_ChangeAtAPeer_ArriveOnceAndGoWithIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, ofA, ofB := newNetwork(), &versions{}, &versions{}
		a := start(t, n, "a", dispatch.Options{}, Options{Descriptors: ofA})
		b := start(t, n, "b", dispatch.Options{}, Options{Descriptors: ofB})
		want := func(after time.Duration, version, told uint64) {
			t.Helper()
			if time.Sleep(after); ofA.learnt.Load() != version || ofB.told.Load() != told {
				t.Fatalf("a has version %d after %d answers; want %d after %d", ofA.learnt.Load(), ofB.told.Load(), version, told)
			}
		}
		want(time.Minute, 0, 0)
		ofB.own.Store(1)
		want(2*time.Second, 1, 1)
		want(time.Minute, 1, 1)
		ofB.own.Store(0)
		want(2*time.Second, 0, 1)
		a.end.connect(false)
		ofB.own.Store(3)
		want(3*time.Second, 0, 1)
		a.end.connect(true)
		want(5*time.Second, 3, 2)
		b.kill()
		want(time.Minute, 0, 2)
	})
}
