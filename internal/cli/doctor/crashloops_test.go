package doctor

import (
	"testing"

	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

func TestCrashLoops_WorkerLostThreeTimes_Warns(t *testing.T) {
	b := serve(t, listenTCP(t), api.Options{}, dispatch.Options{})
	for _, cause := range []error{dispatch.ErrBroken, dispatch.ErrLeft, dispatch.ErrGone, dispatch.ErrBroken} {
		s, err := b.d.Attach(dispatch.Registration{WorkerID: "w", Address: "10.0.0.7:4711", Slots: 1, Functions: []string{"f"}})
		if err != nil {
			t.Fatal(err)
		}
		s.Detach(cause)
	}
	b.examine(t, Options{Largest: -1}).want(t, "lost-workers", Warn, "w from 10.0.0.7 keeps dying: lost 3 times")
}
