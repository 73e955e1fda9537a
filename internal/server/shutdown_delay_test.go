package server

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"reparto/client"
	"reparto/internal/blob/stores"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/memnet"
	"reparto/worker"
)

const testDelay = 5 * time.Second

// delayed is a balancer with a shutdown delay, in simulated time. Its worker has one slot for the function "slow", which
// takes two seconds.
type delayed struct {
	*linked
	t    *testing.T
	web  *memnet.Host
	kept *http.Client // keeps its connection, as a proxy does
}

func startDelayed(t *testing.T, s *site, blobs Blobs) *delayed {
	d := &delayed{t: t, web: memnet.New().Host()}
	o := Options{Store: "memory:", Blobs: blobs, ShutdownDelay: testDelay, DrainTimeout: time.Minute}
	o.HTTP = HTTP{Address: siteAddress, Listener: d.web.Listen(siteAddress)}
	d.linked = s.balancer("a", o)
	d.work(worker.Handlers{"slow": func(context.Context, worker.Task) ([]byte, error) {
		<-time.After(2 * time.Second)
		return []byte("done"), nil
	}}, 1)
	testkit.Eventually(t, "the worker is there", func() bool { return d.s.dispatch.Info().Sessions > 0 })
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return d.web.Dial(ctx, address) }
	d.kept = &http.Client{Transport: &http.Transport{DialContext: dial}}
	t.Cleanup(d.kept.CloseIdleConnections)
	return d
}

// beginStop returns a function that waits for the end of the balancer, and returns how long the stop took.
func (d *delayed) beginStop() (wait func() time.Duration) {
	began, took := time.Now(), make(chan time.Duration, 1)
	go func() {
		if err := d.stop(); err != nil {
			d.t.Error(err)
		}
		took <- time.Since(began)
	}()
	synctest.Wait()
	return func() time.Duration { return <-took }
}

// callOnKept makes a call that must succeed, and reports whether its connection ends with it.
func (d *delayed) callOnKept() (closes bool) {
	d.t.Helper()
	resp, err := d.kept.Post("http://"+siteAddress+"/v1/functions/slow", "text/plain", nil)
	if err != nil {
		d.t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); string(body) != "done" || err != nil {
		d.t.Errorf("on a kept connection: %s, %q, %v", resp.Status, body, err)
	}
	return resp.Close
}

func TestShutdownDelay_Begins_BalancerIsUnreadyAndServes(t *testing.T) {
	simulate(t, func(t *testing.T, s *site) {
		d := startDelayed(t, s, Blobs{})
		wait := d.beginStop()
		if r := <-sendFrom(t, d.web, "GET", "/readyz"); r.code != 503 || !strings.HasPrefix(r.body, "draining") {
			t.Errorf("/readyz: %+v", r)
		}
		for _, service := range []string{"", "reparto.v1.TaskService/SharedStore"} {
			resp, err := healthpb.NewHealthClient(d.conn).Check(t.Context(), &healthpb.HealthCheckRequest{Service: service})
			if resp.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
				t.Errorf("health of %q: %v, %v", service, resp, err)
			}
		}
		if r := <-sendFrom(t, d.web, "POST", "/v1/functions/slow"); r.body != "done" {
			t.Errorf("by HTTP: %+v", r)
		}
		c := client.New(d.conn)
		defer c.Close()
		if _, err := c.Submit(t.Context(), client.Task{Function: "slow"}); err != nil {
			t.Errorf("by gRPC: %v", err)
		}
		if took := wait(); took < testDelay || took >= 2*testDelay {
			t.Errorf("without an open HTTP connection, the stop takes %v", took)
		}
	})
}

func TestShutdownDelay_Ends_OpenConnectionsAreServedAndNewOnesRefused(t *testing.T) {
	simulate(t, func(t *testing.T, s *site) {
		d := startDelayed(t, s, Blobs{})
		wait := d.beginStop()
		if d.callOnKept() {
			t.Error("the connection ends during the delay")
		}
		<-time.After(testDelay - 2500*time.Millisecond)
		running := sendFrom(t, d.web, "POST", "/v1/functions/slow")
		queued := sendFrom(t, d.web, "POST", "/v1/functions/slow")
		<-time.After(time.Second)

		if r := <-sendFrom(t, d.web, "GET", "/healthz"); r.err == nil {
			t.Errorf("a new connection after the delay: %+v", r)
		}
		if !d.callOnKept() {
			t.Error("the connection stays open after the delay")
		}
		for _, r := range []reply{<-running, <-queued} {
			if r.body != "done" {
				t.Errorf("a call from the delay: %+v", r)
			}
		}
		wait()
	})
}

// Otherwise a proxy would use the connection until the drain closes it, which may break a request.
func TestShutdownDelay_CallAfterTheListenerHasClosed_EndsItsConnection(t *testing.T) {
	simulate(t, func(t *testing.T, s *site) {
		d := startDelayed(t, s, Blobs{})
		d.callOnKept()
		wait := d.beginStop()
		<-time.After(testDelay + time.Second)
		if !d.callOnKept() {
			t.Error("the connection stays open after the delay")
		}
		if took := wait(); took >= 2*testDelay {
			t.Errorf("the stop takes %v, although the last connection has ended earlier", took)
		}
	})
}

func TestShutdownDelay_ConnectionStaysIdle_DrainBeginsAfterASecondDelay(t *testing.T) {
	simulate(t, func(t *testing.T, s *site) {
		d := startDelayed(t, s, Blobs{})
		d.callOnKept()
		if took := d.beginStop()(); took < 2*testDelay || took >= 3*testDelay {
			t.Errorf("the stop takes %v", took)
		}
	})
}

// Workers upload the results of running tasks there.
func TestShutdownDelay_PortServesBlobs_StaysOpenDuringTheDrain(t *testing.T) {
	simulate(t, func(t *testing.T, s *site) {
		d := startDelayed(t, s, Blobs{Location: "file:" + t.TempDir(), URL: "http://" + siteAddress, Stores: stores.All{}})
		wait := d.beginStop()
		<-time.After(testDelay - time.Second)
		running := sendFrom(t, d.web, "POST", "/v1/functions/slow")
		<-time.After(1500 * time.Millisecond)
		if r := <-sendFrom(t, d.web, "GET", "/healthz"); r.code != 200 || !d.s.rpc.IsDraining() {
			t.Errorf("/healthz: %+v; the balancer drains: %t", r, d.s.rpc.IsDraining())
		}
		<-running
		wait()
	})
}
