package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

func wantReason(t *testing.T, err error, code codes.Code, reason string) *client.Error {
	t.Helper()
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Code != code || e.Reason != reason {
		t.Fatalf("%v, want %v · %s", err, code, reason)
	}
	return e
}

func (b *linked) setLimits(l admin.FunctionLimits) {
	b.t.Helper()
	l.Replace = true
	if err := admin.New(b.Client).SetFunctionLimits(b.t.Context(), "f", l); err != nil {
		b.t.Fatal(err)
	}
}

func (b *linked) hasLimits(want admin.FunctionLimits) bool {
	got, _, err := admin.New(b.Client).FunctionLimits(b.t.Context(), "f")
	want.Replace = true
	return err == nil && reflect.DeepEqual(got, want)
}

func (b *linked) enqueueFor(key string) string {
	b.t.Helper()
	id, err := b.Enqueue(b.t.Context(), client.DurableTask{Function: "f", Key: key})
	if err != nil {
		b.t.Fatal(err)
	}
	return id
}

func TestFunctionsFile_Changes_AreAppliedUnlessInvalid(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		path, log := filepath.Join(t.TempDir(), "functions.yaml"), new(testkit.Output)
		write := func(text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write("functions: {f: {max-running: 1}}")
		b, g := at.balancer("a", Options{Functions: path, Log: log.Logger(slog.LevelInfo)}), newGate()
		b.work(worker.Handlers{"f": g.run}, 9)
		succeeded := b.submit("f", 3)
		g.wait(t, 1)
		_ = wantReason(t, admin.New(b.Client).SetFunctionLimits(t.Context(), "f", admin.FunctionLimits{}), codes.FailedPrecondition, "LIMITS_IN_FILE")
		write("functions: {f: {max-running: two}}")
		log.WaitFor(t, `the previous limits stay in force.*functions.yaml:1: functions.f: max-running`)
		if !b.hasLimits(admin.FunctionLimits{MaxRunning: 1}) {
			t.Error("an invalid file has changed the limits")
		}
		write("functions: {}")
		g.wait(t, 3)
		close(g.open)
		succeeded()
	})
}

func TestFunctionLimits_SharedPostgres_ReachAllBalancers(t *testing.T) {
	t.Parallel()
	o := Options{Store: servers.SharedPostgres(t).Database(t)}
	o.Dispatch.StoreLimit, o.Cluster.Lease = time.Minute, time.Minute // a busy machine can stall the database
	a, b := namedBalancer(t, "a", o), namedBalancer(t, "b", o)
	l := admin.FunctionLimits{KeyMaxRunning: 1, Rate: admin.Rate{Count: 50, Per: time.Second}, KeyWeights: []admin.KeyWeight{{Pattern: "a*", Weight: 2}}}
	a.setLimits(l)
	testkit.Eventually(t, "b has the limits", func() bool { return b.hasLimits(l) })
	g := newGate()
	defer close(g.open)
	b.work(worker.Handlers{"f": g.run}, 9)
	b.enqueueFor("acme")
	g.wait(t, 1)
	id := b.enqueueFor("acme")
	testkit.Eventually(t, "a explains the limit at b", func() bool {
		x, err := a.Explain(t.Context(), id)
		return err == nil && x.Limited && strings.Contains(x.Text, `1 of 1 tasks of key "acme" run`)
	})
	a.setLimits(admin.FunctionLimits{})
	g.wait(t, 2)
}

func TestFunctionLimits_RefusedTasks_SayWhyAndWhenToRetry(t *testing.T) {
	t.Parallel()
	o := Options{HTTP: HTTP{Address: "127.0.0.1:0"}}
	o.Dispatch.Balance.MaxKeys = 1
	b, hourly := namedBalancer(t, "a", o), admin.Rate{Count: 1, Per: time.Hour}
	b.enqueueFor("acme")
	for _, c := range []struct {
		limits      admin.FunctionLimits
		key, reason string
		least       time.Duration
	}{
		{admin.FunctionLimits{KeyRate: hourly, OnLimit: admin.Refuse}, "acme", "RATE_LIMITED", time.Hour},
		{admin.FunctionLimits{KeyRate: hourly, Admit: admin.WouldMeetDeadline}, "acme", "WOULD_MISS_DEADLINE", 58 * time.Minute},
		{admin.FunctionLimits{}, "other", "TOO_MANY_KEYS", time.Millisecond},
	} {
		b.setLimits(c.limits)
		_, submitErr := b.Submit(t.Context(), client.Task{Function: "f", Key: c.key, Timeout: time.Minute})
		_, enqueueErr := b.Enqueue(t.Context(), client.DurableTask{Function: "f", Key: c.key, TTL: time.Minute})
		for _, err := range []error{submitErr, enqueueErr} {
			if e := wantReason(t, err, codes.ResourceExhausted, c.reason); e.RetryAfter < c.least || e.RetryAfter > time.Hour {
				t.Errorf("%s: retry after %v", c.reason, e.RetryAfter)
			}
		}
		resp, body := b.request(http.MethodPost, "/v1/functions/f", http.Header{"Reparto-Key": {c.key}, "Reparto-Timeout": {"1m"}})
		if resp.StatusCode != http.StatusTooManyRequests || resp.Header.Get("Retry-After") == "" || !strings.Contains(body, c.reason) {
			t.Errorf("%s by HTTP: %s %v %s", c.reason, resp.Status, resp.Header, body)
		}
	}
}

func (b *linked) request(method, path string, header http.Header) (*http.Response, string) {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.t.Context(), method, "http://"+b.s.HTTPAddr().String()+path, nil)
	if err != nil {
		b.t.Fatal(err)
	}
	req.Header, req.Close = header, true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return resp, string(body)
}

func TestKeepLatest_ReplacedTasks_AreReportedAndCounted(t *testing.T) {
	t.Parallel()
	b := namedBalancer(t, "a", Options{HTTP: HTTP{Address: "127.0.0.1:0"}})
	b.setLimits(admin.FunctionLimits{KeyRate: admin.Rate{Count: 1, Per: time.Hour}, OnLimit: admin.KeepLatest})
	b.work(worker.Handlers{"f": opened().run}, 9)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	submitted := make(chan error, 2)
	go func() {
		for range 2 {
			_, err := b.Submit(ctx, client.Task{Function: "f", Key: "acme"})
			submitted <- err
		}
	}()
	if err := <-submitted; err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the second task waits", func() bool { return b.s.dispatch.Info().Queued == 1 })
	id := b.enqueueFor("acme")
	_ = wantReason(t, <-submitted, codes.Canceled, "SUPERSEDED")
	b.enqueueFor("acme")
	_, err := b.Wait(ctx, id)
	_ = wantReason(t, err, codes.Canceled, "SUPERSEDED")
	_, metrics := b.request(http.MethodGet, "/metrics", http.Header{})
	for _, want := range []string{`reparto_keys{function="f"} 1`, `reparto_limited_tasks{function="f"} 1`, `reparto_tasks_superseded_total{function="f"} 2`} {
		if !strings.Contains(metrics, want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
}
