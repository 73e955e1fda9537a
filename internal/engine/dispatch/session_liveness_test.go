package dispatch

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// attachQuiet attaches a worker that reads all frames, and returns the count of those.
func attachQuiet(t *testing.T, d *Dispatcher, id string, liveness Liveness) (Session, *atomic.Int32) {
	t.Helper()
	ses, err := d.Attach(Registration{WorkerID: id, Slots: 1, Functions: []string{"f"}, Liveness: liveness})
	if err != nil {
		t.Fatal(err)
	}
	frames := new(atomic.Int32)
	go func() {
		for ses.Next(new(Frame)) == nil {
			frames.Add(1)
		}
	}()
	t.Cleanup(func() { ses.Detach(ErrLeft) })
	return ses, frames
}

func TestSweep_WorkerWithoutHeartbeats_IsSilentOnlyAfterItsFirst(t *testing.T) {
	for _, liveness := range []Liveness{ByTransport, ByProxy} {
		synctest.Test(t, func(t *testing.T) {
			d := open(t, Options{Heartbeat: time.Second})
			quiet, _ := attachQuiet(t, d, "quiet", liveness)
			dead, _ := attachQuiet(t, d, "dead", ByHeartbeats)

			time.Sleep(time.Hour)
			synctest.Wait()
			if quiet.Err() != nil || !errors.Is(dead.Err(), ErrSilent) {
				t.Fatalf("the quiet session has %v, and the dead one %v", quiet.Err(), dead.Err())
			}

			quiet.Heard()
			quiet.HeardHeartbeat()
			time.Sleep(4 * time.Second)
			synctest.Wait()
			if !errors.Is(quiet.Err(), ErrSilent) {
				t.Errorf("after its first heartbeat, the session has %v", quiet.Err())
			}
		})
	}
}

func TestSweep_QuietWorkerBehindAProbingProxy_GetsAHeartbeatOnlyAfterItWasHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Options{Heartbeat: time.Second})
		behindProxy, few := attachQuiet(t, d, "proxied", ByProxy)
		_, many := attachQuiet(t, d, "direct", ByTransport)

		time.Sleep(time.Minute)
		behindProxy.Heard()
		time.Sleep(time.Minute)
		synctest.Wait()

		if few.Load() != 1 || many.Load() < 100 {
			t.Errorf("the worker behind the proxy has got %d frames, and the other one %d", few.Load(), many.Load())
		}
	})
}
