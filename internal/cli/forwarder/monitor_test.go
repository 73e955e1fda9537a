package forwarder

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"reparto/internal/test/testkit"
)

// watched is a monitor with a server in memory. The server answers with status, or not at all while that is 0.
type watched struct {
	*monitor
	t              *testing.T
	warnings       *testkit.Output
	status, probes atomic.Int32
	path           atomic.Value // of the last probe
	answerAfter    atomic.Int64
}

func watch(t *testing.T, healthPath string) *watched {
	t.Helper()
	s, err := Parse("app=http://server.test/v1")
	if err == nil && healthPath != "" {
		err = s.SetHealthPath(healthPath)
	}
	if err != nil {
		t.Fatal(err)
	}
	log := new(testkit.Output)
	transport := s.newTransport(false)
	w := &watched{monitor: s.newMonitor(transport, log.Logger(slog.LevelWarn)), t: t, warnings: log}
	w.status.Store(http.StatusOK)
	listener := bufconn.Listen(1 << 10)
	transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
	server := &http.Server{Handler: w}
	go func() { _ = server.Serve(listener) }()
	go w.run(t.Context())
	t.Cleanup(func() { _ = server.Close() })
	w.after(0, "the first probe", false)
	return w
}

func (w *watched) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	w.probes.Add(1)
	w.path.Store(r.RequestURI)
	status := int(w.status.Load())
	if status == 0 {
		<-r.Context().Done()
		return
	}
	time.Sleep(time.Duration(w.answerAfter.Load()))
	rw.WriteHeader(status)
}

func (w *watched) after(d time.Duration, what string, wantPaused bool) {
	w.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if paused, _ := w.readiness.Paused(); paused != wantPaused {
		w.t.Fatalf("after %s, paused is %v", what, paused)
	}
}

func (w *watched) openRequest() {
	w.t.Helper()
	if err := w.enter(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
}

func TestMonitor_Idle_FollowsTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, "")
		for _, step := range []struct {
			status int32
			wait   time.Duration
			paused bool
		}{{503, time.Second, true}, {500, time.Second, false}, {0, 5 * time.Second, false}, {0, time.Second, true}, {404, 6 * time.Second, false}} {
			w.status.Store(step.status)
			w.after(step.wait, http.StatusText(int(step.status)), step.paused)
		}
		if got := w.path.Load(); got != "/v1" {
			t.Errorf("the probe asks for %s", got)
		}
	})
}

func TestMonitor_BusyWithoutHealthPath_SendsNoProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, "")
		w.openRequest()
		w.openRequest()
		w.status.Store(0)
		w.abandoned()
		w.leave()
		w.after(time.Hour, "a long request", false)
		if n := w.probes.Load(); n != 1 {
			t.Errorf("the server has got %d probes", n)
		}
		w.abandoned()
		w.after(probeTimeout, "its caller has left", true)
	})
}

func TestMonitor_BusyWithHealthPath_PausesAfterALateOrBadAnswer(t *testing.T) {
	for _, status := range []int32{0, 400, 500} {
		synctest.Test(t, func(t *testing.T) {
			w := watch(t, "/health?deep=1")
			w.openRequest()
			w.status.Store(status)
			w.after(probeInterval+probeTimeout, "the bad answer", true)
			if err := w.enter(t.Context()); !errors.Is(err, errNotReady) || w.path.Load() != "/health?deep=1" {
				t.Errorf("a request gets %v, and the probe asks for %s", err, w.path.Load())
			}
			w.status.Store(http.StatusFound)
			w.after(probeInterval+probeTimeout, "a good answer", false)
		})
	}
}

func TestMonitor_StaysNotReady_LogsEachNewCauseOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, "/health")
		for _, status := range []int32{503, 500} {
			w.status.Store(status)
			w.after(10*time.Second, "bad answers", true)
		}
		if log := w.warnings.String(); strings.Count(log, "not ready") != 2 || !strings.Contains(log, "with 500") {
			t.Errorf("the log has:\n%s", log)
		}
	})
}

func TestMonitor_Doubt_HoldsRequestsUntilTheVerdict(t *testing.T) {
	for status, want := range map[int32]error{200: nil, 503: errNotReady} {
		synctest.Test(t, func(t *testing.T) {
			const slow = 100 * time.Millisecond
			w := watch(t, "")
			w.openRequest()
			w.status.Store(status)
			w.answerAfter.Store(int64(slow))
			w.doubt()
			began := time.Now()
			if err := w.enter(t.Context()); !errors.Is(err, want) || time.Since(began) != slow {
				t.Errorf("with %d, a request gets %v after %v", status, err, time.Since(began))
			}
		})
	}
}

func TestMonitor_RequestFailsDuringAProbe_NeedsAnotherOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, "")
		w.answerAfter.Store(int64(100 * time.Millisecond))
		w.after(probeInterval+50*time.Millisecond, "the start of a probe", false)
		w.refused()
		w.after(100*time.Millisecond, "its good answer", true)
		w.after(probeInterval, "the next one", false)
	})
}
