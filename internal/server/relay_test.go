package server

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/account"
	"reparto/internal/engine/problem"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/relaytest"
)

// serveRelay runs a worker with the service of relaytest, and returns when that is registered.
func (b *linked) serveRelay(slots int) (leave func()) {
	leave = b.work(relaytest.Handlers(nil), slots)
	testkit.Eventually(b.t, "the route is offered", func() bool { return b.s.services.IsRelayed(relaytest.Echo) })
	return leave
}

func (b *linked) beginRelayed(ctx context.Context, method string) relaytest.Call {
	b.t.Helper()
	call, err := relaytest.Begin(ctx, b.conn, method)
	if err != nil {
		b.t.Fatal(err)
	}
	return call
}

// openEcho returns a call that has reached its worker.
func (b *linked) openEcho(ctx context.Context) relaytest.Call {
	b.t.Helper()
	call := b.beginRelayed(ctx, relaytest.Echo)
	wantEcho(b.t, call)
	return call
}

func wantEcho(t testing.TB, call relaytest.Call) {
	t.Helper()
	if got, err := call.Exchange([]byte("hi")); string(got) != "hi" {
		t.Fatalf("the echo is %q, %v", got, err)
	}
}

// wantEnd checks the code and the reason of an error, and a part of its message.
func wantEnd(t testing.TB, err error, want, saying string) {
	t.Helper()
	if codeWithReason(err) != want || !strings.Contains(fmt.Sprint(err), saying) {
		t.Fatalf("got %s: %v; want %s, saying %q", codeWithReason(err), err, want, saying)
	}
}

func wantTook(t testing.TB, since time.Time, want time.Duration) {
	t.Helper()
	if took := time.Since(since); (took - want).Abs() > time.Second {
		t.Errorf("it took %v; want %v", took, want)
	}
}

func (b *linked) wantNoRelayedMemory() {
	b.t.Helper()
	testkit.Eventually(b.t, "the calls hold no memory", func() bool {
		held := b.s.Memory()
		return held[account.Pieces]+held[account.Readers]+held[account.Calls] == 0
	})
}

func (b *linked) routeInfo() *pb.Function {
	b.t.Helper()
	resp, err := pb.NewAdminServiceClient(b.conn).ListFunctions(b.t.Context(), &pb.ListFunctionsRequest{})
	for _, f := range resp.GetFunctions() {
		if f.GetName() == relaytest.Route {
			return f
		}
	}
	b.t.Fatalf("the route is not listed: %v", err)
	return nil
}

func TestRelay_SilentForHours_EndsOnlyAtItsTimeLimit(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		var o Options
		o.Dispatch.MaxTimeout = 3 * time.Hour
		b := at.balancer("a", o)
		b.serveRelay(2)
		began := time.Now()
		short, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		limited, endless := b.openEcho(short), b.openEcho(t.Context())
		wantEnd(t, limited.End(), "DeadlineExceeded TASK_EXPIRED", "while a worker ran it")
		wantTook(t, began, time.Hour)
		wantEcho(t, endless)
		wantEnd(t, endless.End(), "DeadlineExceeded TASK_EXPIRED", "")
		wantTook(t, began, 3*time.Hour)
		b.wantNoRelayedMemory()
	})
}

func TestRelay_NoFreeSlot_WaitsForTheDefaultTimeoutOrItsDeadline(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		b.serveRelay(1)
		holder := b.openEcho(t.Context())
		began := time.Now()
		long, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		patient := b.beginRelayed(long, relaytest.Echo)
		wantEnd(t, b.beginRelayed(t.Context(), relaytest.Echo).End(), "DeadlineExceeded TASK_EXPIRED", "default timeout")
		wantTook(t, began, 5*time.Minute)
		_ = holder.CloseSend()
		wantEnd(t, holder.End(), "OK", "")
		wantEcho(t, patient)
	})
}

func TestRelay_LimitsAndPauses_AreThoseOfTheRoute(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		b.serveRelay(5)
		operator := admin.New(b.Client)
		set := func(l admin.FunctionLimits) error { return operator.SetFunctionLimits(t.Context(), relaytest.Route, l) }
		if err := set(admin.FunctionLimits{MaxRunning: 1, Scope: admin.ScopeCluster}); !strings.Contains(fmt.Sprint(err), "gRPC method") {
			t.Errorf("a limit for the cluster: %v", err)
		}
		if err := set(admin.FunctionLimits{MaxRunning: 1, MaxWait: 6 * time.Second}); err != nil {
			t.Fatal(err)
		}
		first := b.openEcho(t.Context())
		wantEnd(t, b.beginRelayed(t.Context(), relaytest.Flood).End(), "DeadlineExceeded TASK_EXPIRED", "max-wait")
		if f := b.routeInfo(); f.GetRunning() != 1 || f.GetWorkers() != 1 {
			t.Errorf("the route has %v", f)
		}
		b.command("pause", relaytest.Route)
		wantEcho(t, first)
		_ = first.CloseSend()
		wantEnd(t, first.End(), "OK", "")
		wantEnd(t, b.beginRelayed(t.Context(), relaytest.Echo).End(), "DeadlineExceeded TASK_EXPIRED", "paused")
		b.command("resume", relaytest.Route)
		b.openEcho(t.Context())
		if rates := b.routeInfo().GetCalls(); rates.GetSucceeded() == 0 {
			t.Errorf("the calls of the route are %v", rates)
		}
	})
}

func TestRelay_PauseOrLimitOfAMethod_IsAProblemThatNamesTheRoute(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		b.command("pause", relaytest.Echo)
		b.wantListed() // a worker may yet offer it as a unary method
		b.serveRelay(1)
		for _, name := range []string{relaytest.Unary, relaytest.Route, "/test.Other/Echo", "Echo"} {
			b.command("functions", "limits", name, "--max-running", "1")
		}
		want := "the pause of " + relaytest.Echo + " has no effect, since its calls go to the route " + relaytest.Route
		if p := b.wantListed(problem.RelayedSettings)[0]; !strings.Contains(p.String(), want) {
			t.Errorf("the problem is %v", p)
		}
		b.command("resume", relaytest.Echo)
		b.wantListed()
		b.command("functions", "limits", relaytest.Flood, "--rate", "1/s")
		if p := b.wantListed(problem.RelayedSettings)[0]; !strings.Contains(p.String(), "the limits of "+relaytest.Flood) {
			t.Errorf("the problem is %v", p)
		}
	})
}

func TestRelay_Calls_ShowInTheConsoleAndTheMetricsUnderTheirRoute(t *testing.T) {
	b := serve(t, Options{HTTP: HTTP{Address: "127.0.0.1:0"}})
	b.serveRelay(2)
	b.openEcho(t.Context())
	if _, err := relaytest.Invoke(t.Context(), b.conn, relaytest.Echo, nil); err != nil {
		t.Fatal(err)
	}
	_, err := relaytest.Invoke(t.Context(), b.conn, relaytest.Route+"Invented", nil)
	wantEnd(t, err, "Unimplemented", "Invented")
	_, metrics := b.request("GET", "/metrics", nil)
	counted := regexp.MustCompile(`(?m)^reparto_\w+\{.*function="/test.Relay/".*\} [1-9].*$`).FindAllString(metrics, -1)
	for _, want := range []string{"running", `outcome="succeeded"`, `state="FAILED"`} {
		if !strings.Contains(strings.Join(counted, "\n"), want) || strings.Contains(metrics, "Invented") {
			t.Errorf("the metrics lack %s, or have the caller's name of a method: %q", want, counted)
		}
	}
	resp, page := b.request("GET", "/console/function?name="+url.QueryEscape(relaytest.Route), nil)
	if resp.StatusCode != http.StatusOK || !strings.Contains(page, "Invented") {
		t.Errorf("the route's page has the status %s, or lacks the latest error", resp.Status)
	}
}

func TestRelay_WorkerOnlyBehindTheLink_WaitsAndSaysWhy(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.linked("a", Options{}), at.linked("b", Options{})
		b.serveRelay(2)
		a.meet(relaytest.Route)
		if got, err := relaytest.Invoke(t.Context(), a.conn, relaytest.Unary, []byte("x")); string(got) != "x" {
			t.Fatalf("a unary method: %q, %v", got, err)
		}
		hurried := metadata.AppendToOutgoingContext(t.Context(), "reparto-fail-fast", "1")
		wantEnd(t, a.beginRelayed(hurried, relaytest.Echo).End(), "Unavailable NO_WORKER", "")
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, ctx := range []context.Context{short, t.Context()} {
			wantEnd(t, a.beginRelayed(ctx, relaytest.Echo).End(), "DeadlineExceeded TASK_EXPIRED", "don't cross the link")
		}
		time.Sleep(20 * time.Second)
		if p := a.wantListed(problem.Unserved)[0]; !strings.Contains(p.String(), "don't cross the link") {
			t.Errorf("the problem is %v", p)
		}
		waiting := a.beginRelayed(t.Context(), relaytest.Echo)
		time.Sleep(time.Second)
		a.work(relaytest.Handlers(nil), 1)
		wantEcho(t, waiting)
	})
}

func TestRelay_TaskForARoute_IsRefused(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b, _ := at.pair(Options{})
		b.serveRelay(1)
		ctx, route := t.Context(), relaytest.Route
		_, submitted := b.Submit(ctx, client.Task{Function: route})
		_, enqueued := b.Enqueue(ctx, client.DurableTask{Function: route})
		_, called := b.Stream(ctx, client.Task{Function: route}).Result()
		_, scheduled := pb.NewScheduleServiceClient(b.conn).PutSchedule(ctx, &pb.PutScheduleRequest{Schedule: &pb.Schedule{
			ScheduleId: "s", Every: durationpb.New(time.Hour), Task: &pb.EnqueueTask{Function: route},
		}})
		withCallback := &pb.EnqueueTask{Function: "f", OnFinish: &pb.Callback{Function: route}}
		resp, _ := pb.NewTaskServiceClient(b.conn).Enqueue(ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{withCallback}})
		for i, refusal := range []any{submitted, enqueued, called, scheduled, resp} {
			if !strings.Contains(fmt.Sprint(refusal), "is the route of a gRPC service") {
				t.Errorf("door %d: %v", i, refusal)
			}
		}
		named := metadata.AppendToOutgoingContext(ctx, "reparto-task-id", "a")
		wantEnd(t, b.beginRelayed(named, relaytest.Echo).End(), "InvalidArgument METADATA", "task-id")
	})
}

func TestRelay_RightIsWithdrawn_EndsOnlyThatCall(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		w := at.town(textBoth)
		w.tokens["both"] = w.addBoth()
		testkit.Eventually(t, "the principal exists", func() bool { return w.s.auth.Principal("both") != nil })
		testkit.Background(t, func(ctx context.Context) error {
			md, _ := metadata.FromOutgoingContext(w.as("both"))
			return runRelayWorker(metadata.NewOutgoingContext(ctx, md), w.conn)
		})
		testkit.Eventually(t, "the route is offered", func() bool { return w.s.services.IsRelayed(relaytest.Echo) })
		kept, _ := relaytest.Begin(w.as("both"), w.conn, relaytest.Echo)
		lost, _ := relaytest.Begin(w.as("both"), w.conn, relaytest.Flood)
		wantEcho(t, kept)
		wantEcho(t, lost)
		w.change(func(s string) string {
			return strings.Replace(s, `submit: ["**"], work`, `submit: ["`+relaytest.Echo+`"], work`, 1)
		})
		time.Sleep(10 * time.Second)
		wantEnd(t, lost.End(), "PermissionDenied MAY_NOT_SUBMIT", relaytest.Flood)
		wantEcho(t, kept)
		again, _ := relaytest.Begin(w.as("both"), w.conn, relaytest.Echo)
		wantEcho(t, again)
	})
}

func TestRelay_BalancerDrains_EndsOldCallsAtOnceAndYoungOnesInTime(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		b.serveRelay(3)
		old := b.openEcho(t.Context())
		time.Sleep(time.Minute)
		finishing, endless := b.openEcho(t.Context()), b.openEcho(t.Context())
		began, stopped := time.Now(), make(chan error, 1)
		go func() { stopped <- b.stop() }()
		wantEnd(t, old.End(), "Unavailable DRAINING", "")
		wantTook(t, began, 0)
		time.Sleep(20 * time.Second)
		wantEcho(t, finishing)
		_ = finishing.CloseSend()
		wantEnd(t, finishing.End(), "OK", "")
		wantEnd(t, endless.End(), "Unavailable DRAINING", "")
		if err := <-stopped; err != nil {
			t.Errorf("the drain has failed after %v: %v", time.Since(began), err)
		}
	})
}

func TestRelay_CallersStall_TheOldestEndAndOthersGoOn(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", smallAccount(), smallWindow)
		b.serveRelay(200)
		ctx, leave := context.WithCancel(t.Context())
		var stalled []relaytest.Call
		for range 100 {
			call := b.beginRelayed(ctx, relaytest.Flood)
			_ = call.Send(make([]byte, 16_000))
			stalled = append(stalled, call)
			time.Sleep(time.Second)
			if held := b.s.Memory()[account.Pieces]; held == 0 || held > 16<<20/3 {
				t.Fatalf("the messages take %d bytes", held)
			}
		}
		if got, err := b.openEcho(ctx).Exchange(make([]byte, 1<<20)); len(got) != 1<<20 {
			t.Errorf("a healthy call got %d bytes: %v", len(got), err)
		}
		wantEnd(t, stalled[0].End(), "ResourceExhausted SLOW_CONSUMER", "--memory")
		for range 100 {
			if _, err := stalled[99].Recv(); err != nil {
				t.Fatalf("the youngest call: %v", err)
			}
		}
		leave()
		b.wantNoRelayedMemory()
	})
}

func TestRelay_CallerOfEmptyMessagesStalls_GRPCKeepsOnlyABatch(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", smallAccount())
		var sent atomic.Int64
		b.work(relaytest.Handlers(func(s relaytest.Stream) error {
			for s.Send(nil) == nil {
				sent.Add(1)
			}
			return nil
		}), 1)
		testkit.Eventually(t, "the route is offered", func() bool { return b.s.services.IsRelayed(relaytest.Own) })
		conn := b.dialPlainly(smallWindow)
		defer conn.Close()
		_, _ = relaytest.Begin(t.Context(), conn, relaytest.Own)
		time.Sleep(time.Second)
		// An empty message has 5 bytes in the client's window, and costs 128 bytes of the relay's credit.
		const inWindow, inRelay = 64 << 10 / 5, 256 << 10 / 128
		if n := sent.Load(); n < inWindow || n > inWindow+inRelay+100 {
			t.Errorf("the service has sent %d messages", n)
		}
	})
}

func TestRelay_ConnectionOfAStalledCallerCloses_FreesItsMessage(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", smallAccount())
		b.serveRelay(1)
		conn := b.dialPlainly(smallWindow)
		short, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		call, _ := relaytest.Begin(short, conn, relaytest.Flood)
		_ = call.Send(make([]byte, 1<<20))
		time.Sleep(time.Minute)
		if held := b.s.Memory()[account.Pieces]; held < 1<<20 {
			t.Errorf("the messages take %d bytes", held)
		}
		_ = conn.Close()
		b.wantNoRelayedMemory()
	})
}
