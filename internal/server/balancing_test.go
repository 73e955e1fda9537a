package server

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/border/textport"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// workAs connects a worker with a fixed ID, and waits until it is registered.
func (b *linked) workAs(id string, h worker.Handler, slots int) {
	b.t.Helper()
	registered := make(chan struct{}, 1)
	testkit.Background(b.t, func(ctx context.Context) error {
		return worker.Run(ctx, b.conn, worker.Handlers{"f": h}, worker.Options{
			ID: id, Slots: slots, DrainTimeout: time.Second,
			OnRegistered: func(worker.Registration) {
				select {
				case registered <- struct{}{}:
				default:
				}
			},
		})
	})
	testkit.Receive(b.t, id+" is registered", registered)
}

// workersOfKeys makes a call for each of 30 keys, and returns their workers.
func (b *linked) workersOfKeys() (ids []string) {
	b.t.Helper()
	for i := range 30 {
		out, err := b.Submit(b.t.Context(), client.Task{Function: "f", Key: fmt.Sprint("chat-", i)})
		if err != nil {
			b.t.Fatal(err)
		}
		ids = append(ids, out.WorkerID)
	}
	return ids
}

// wantMaxWait makes a call, which must end after about 6 s with an error that invites a retry.
func (b *linked) wantMaxWait(call client.Task) {
	b.t.Helper()
	began := time.Now()
	_, err := b.Submit(b.t.Context(), call)
	e := wantReason(b.t.(*testing.T), err, codes.DeadlineExceeded, "TASK_EXPIRED")
	took := time.Since(began)
	if took < 6*time.Second || took > 7*time.Second || e.RetryAfter == 0 || !strings.Contains(e.Message, "max-wait") {
		b.t.Fatalf("after %v: %+v", took, e)
	}
}

func TestByKey_TwoBalancersWithTheSameWorkers_Agree(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.pair(Options{})
		l := admin.FunctionLimits{Balance: admin.ByKey}
		a.setLimits(l)
		testkit.Eventually(t, "b has the setting", func() bool { return b.hasLimits(l) })
		for i := range 3 {
			a.workAs(fmt.Sprint("w", i), opened().run, 4)
			b.workAs(fmt.Sprint("w", 2-i), opened().run, 4)
		}
		atA, atB := a.workersOfKeys(), b.workersOfKeys()
		if !slices.Equal(atA, atB) || len(slices.Compact(slices.Sorted(slices.Values(atA)))) != 3 {
			t.Errorf("the keys are at %v and at %v", atA, atB)
		}
	})
}

func TestByKey_CallsOverTheLink_FollowTheSettingOfTheWorkersBalancer(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		door, host := at.linked("door", Options{}), at.linked("host", Options{})
		host.setLimits(admin.FunctionLimits{Balance: admin.ByKey})
		for i := range 4 {
			host.workAs(fmt.Sprint("w", i), opened().run, 4)
		}
		door.meet("f")
		if direct, handedOver := host.workersOfKeys(), door.workersOfKeys(); !slices.Equal(direct, handedOver) {
			t.Errorf("the keys are at %v, and over the link at %v", direct, handedOver)
		}
	})
}

func TestByKey_UniqueJobs_RunAtTheWorkerOfTheirKey(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b, _ := at.pair(Options{})
		b.setLimits(admin.FunctionLimits{Balance: admin.ByKey})
		for i := range 4 {
			b.workAs(fmt.Sprint("w", i), opened().run, 4)
		}
		for i, want := range b.workersOfKeys() {
			job := client.DurableTask{Function: "f", Key: fmt.Sprint("chat-", i), Unique: fmt.Sprint("summary-", i)}
			if out, err := b.Run(t.Context(), job); err != nil || out.WorkerID != want {
				t.Fatalf("%s ran at %s with %v, want %s", job.Key, out.WorkerID, err, want)
			}
		}
	})
}

func TestMaxWait_WorkerBehindTheLinkIsBusy_EndsOnlyTheWaitingCall(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		door, host, g := at.linked("door", Options{}), at.linked("host", Options{}), newGate()
		door.setLimits(admin.FunctionLimits{MaxWait: 6 * time.Second})
		host.workAs("w", g.run, 1)
		door.meet("f")
		succeeded := door.submit("f", 1)
		g.wait(t, 1)
		door.wantMaxWait(client.Task{Function: "f", Idempotent: true})
		close(g.open)
		succeeded()
		if n := g.runs.Load(); n != 1 {
			t.Errorf("%d calls have run", n)
		}
	})
}

// One of the two balancers is the function's home.
func TestMaxWait_StoredCall_EndsAndCanBeRepeatedUnderItsID(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.pair(Options{})
		l := admin.FunctionLimits{Scope: admin.ScopeCluster, MaxWait: 6 * time.Second}
		a.setLimits(l)
		testkit.Eventually(t, "b has the setting", func() bool { return b.hasLimits(l) })
		time.Sleep(time.Minute) // the function gets its home
		job := a.enqueueFor("")
		calls := map[*linked]client.Task{a: {Function: "f", ID: "at-a"}, b: {Function: "f", ID: "at-b"}}
		for door, call := range calls {
			door.wantMaxWait(call)
			door.wantMaxWait(call)
		}
		a.workAs("w", opened().run, 1)
		b.workAs("w", opened().run, 1)
		for door, call := range calls {
			if _, err := door.Submit(t.Context(), call); err != nil {
				t.Error(err)
			}
		}
		if _, err := b.Wait(t.Context(), job); err != nil {
			t.Error(err)
		}
	})
}

func TestExplain_StoredCallWithMaxWait_SaysWhenItExpires(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.pair(Options{})
		a.setLimits(admin.FunctionLimits{Scope: admin.ScopeCluster, Balance: admin.LeastBusy, MaxWait: time.Minute})
		time.Sleep(time.Minute)
		testkit.Background(t, func(ctx context.Context) error {
			_, _ = a.Submit(ctx, client.Task{Function: "f", ID: "call", Timeout: time.Hour})
			return nil
		})
		time.Sleep(20 * time.Second)
		for _, door := range []*linked{a, b} {
			x, err := door.Explain(t.Context(), "call")
			namesPolicy := strings.Contains(x.Text, "balance least-busy")
			if err != nil || !namesPolicy || !strings.Contains(x.Text, "Unless it starts within 40s") {
				t.Errorf("%q, %v", x.Text, err)
			}
		}
	})
}

func TestMaxWait_HTTPAndTextClients_GetTheError(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "functions.yaml")
	if err := os.WriteFile(file, []byte("functions: {sum: {balance: least-busy, max-wait: 1ms}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	b := namedBalancer(t, "a", Options{
		Functions: file, HTTP: HTTP{Address: "127.0.0.1:0"}, Legacy: textport.Options{ClientAddress: "127.0.0.1:0"},
	})
	resp, body := b.request(http.MethodPost, "/v1/functions/sum", http.Header{"Reparto-Timeout": {"1h"}})
	mayRetry := resp.StatusCode == http.StatusServiceUnavailable && resp.Header.Get("Retry-After") == "1"
	if !mayRetry || !strings.Contains(body, "TASK_EXPIRED") {
		t.Errorf("%s %v %s", resp.Status, resp.Header, body)
	}
	resp, body = b.request(http.MethodPost, "/v1/functions/other", http.Header{"Reparto-Timeout": {"20ms"}})
	if resp.StatusCode != http.StatusGatewayTimeout || resp.Header.Get("Retry-After") != "" {
		t.Errorf("an ordinary timeout: %s %v %s", resp.Status, resp.Header, body)
	}

	conn, err := net.Dial("tcp", b.s.Legacy().ClientAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	fmt.Fprint(conn, "TASK|t1|1,2,3\n")
	line, err := bufio.NewReader(conn).ReadString('\n')
	const want = "RESULT|t1|ERROR: the call has not started within 1ms, the max-wait of function sum: " +
		"no worker offers the function (TASK_EXPIRED)\n"
	if line != want {
		t.Errorf("%q, %v", line, err)
	}
}

func TestSetFunctionLimits_RequestLacksBalanceOrMaxWait_KeepsThem(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b, wait := at.balancer("a", Options{}), durationpb.New(6*time.Second)
		service := pb.NewAdminServiceClient(b.conn)
		const byKey = pb.Balance_BALANCE_BY_KEY
		for _, c := range []struct{ set, want *pb.FunctionLimits }{
			{&pb.FunctionLimits{MaxRunning: 3}, &pb.FunctionLimits{MaxRunning: 3, Balance: byKey, MaxWait: wait}},
			{&pb.FunctionLimits{}, &pb.FunctionLimits{Balance: byKey, MaxWait: wait}},
			{&pb.FunctionLimits{Balance: pb.Balance_BALANCE_ROUND_ROBIN}, &pb.FunctionLimits{MaxWait: wait}},
			{&pb.FunctionLimits{MaxWait: durationpb.New(0)}, &pb.FunctionLimits{Balance: byKey}},
			{nil, nil},
		} {
			b.setLimits(admin.FunctionLimits{MaxRunning: 9, Balance: admin.ByKey, MaxWait: 6 * time.Second})
			_, setErr := service.SetFunctionLimits(t.Context(), &pb.SetFunctionLimitsRequest{Function: "f", Limits: c.set})
			got, err := service.GetFunctionLimits(t.Context(), &pb.GetFunctionLimitsRequest{Function: "f"})
			if setErr != nil || err != nil || !proto.Equal(got.GetLimits(), c.want) {
				t.Errorf("after %v: %v, %v, %v; want %v", c.set, got, setErr, err, c.want)
			}
		}
		b.setLimits(admin.FunctionLimits{Balance: admin.ByKey, MaxWait: time.Second})
		b.setLimits(admin.FunctionLimits{MaxRunning: 3})
		if !b.hasLimits(admin.FunctionLimits{MaxRunning: 3}) {
			t.Error("the SDK has not replaced all limits")
		}
		err := admin.New(b.Client).SetFunctionLimits(t.Context(), "f", admin.FunctionLimits{Balance: 9, Replace: true})
		if e := wantReason(t, err, codes.InvalidArgument, "LIMITS"); !strings.Contains(e.Message, "least-busy or by-key") {
			t.Error(e)
		}
	})
}
