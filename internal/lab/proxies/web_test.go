package proxies

import (
	"bufio"
	"flag"
	"net/http"
	"strings"
	"testing"
	"time"

	"reparto/internal/engine/dispatch"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

var eventsIdle = flag.Duration("events-idle", 0, "keep the stream of events idle for this long, with the shipped timeouts and the default heartbeat")

// TestProxy_EventsIdleBeyondTheLimit_StreamLives: a browser watches a task that does not
// change for longer than the proxies allow a connection to be idle.
func TestProxy_EventsIdleBeyondTheLimit_StreamLives(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		idle, heartbeat, limits := 6*time.Second, time.Second, unhurried(program)
		if program == "nginx" {
			limits = append(limits, "proxy_read_timeout 1h;", "proxy_read_timeout 4s;")
		}
		if *eventsIdle > 0 {
			idle, heartbeat, limits = *eventsIdle, 0, nil
		}
		b := startBalancerWith(t, server.Options{Store: "memory:", HTTP: server.HTTP{Address: "127.0.0.1:0"}, Dispatch: dispatch.Options{Heartbeat: heartbeat}})
		p := startProxy(t, program, b, b, limits...)
		url := "http://" + p.web + "/v1/"
		var resp *http.Response
		testkit.Eventually(t, "the task is stored", func() bool {
			req, _ := http.NewRequestWithContext(t.Context(), "POST", url+"functions/later", strings.NewReader("1"))
			req.Header.Set("Origin", "http://"+p.web) // as a page of the port itself sends it
			req.Header.Set("Prefer", "respond-async")
			req.Header.Set("Idempotency-Key", "a")
			got, err := http.DefaultClient.Do(req)
			if err != nil {
				return false
			}
			got.Body.Close()
			return got.StatusCode == http.StatusAccepted
		})
		resp, err := http.Get(url + "tasks/a/events")
		if err != nil {
			t.Fatal(err)
		}
		defer http.DefaultClient.CloseIdleConnections()
		defer resp.Body.Close()
		lines, began := bufio.NewScanner(resp.Body), time.Now()
		var cancelled time.Time
		for lines.Scan() {
			if strings.Contains(lines.Text(), "TASK_STATE_CANCELLED") {
				t.Logf("after %v without a change, the event took %v", cancelled.Sub(began), time.Since(cancelled))
				return
			}
			if cancelled.IsZero() && time.Since(began) > idle {
				cancelled = time.Now()
				got, err := http.Post(url+"tasks/a/cancel", "", nil)
				if err != nil {
					t.Fatal(err)
				}
				got.Body.Close()
			}
		}
		t.Fatalf("the stream ended after %v without the outcome: %v", time.Since(began), lines.Err())
	})
}
