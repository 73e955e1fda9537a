package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/balance"
	"reparto/internal/engine/dispatch"
	"reparto/worker"
)

func TestWorkersCommand_SlowAndFailingWorker_StandOut(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		b.workAs("bad", diskIsFull, 4)
		b.workAs("good1", taking(200*time.Millisecond), 4)
		b.workAs("good2", taking(200*time.Millisecond), 4)
		b.workAs("slow", taking(2*time.Second), 4)
		b.callEvery(101 * time.Millisecond).nextMinute()

		table := b.command("workers")
		for _, line := range []string{
			`WORKER +ADDRESS +STATE +FREE +DONE +FAILED +CONNECTED +HEARD +FUNCTIONS +OF +SHARE +ERRORS +RUN +LAST ERROR`,
			`bad +\S+ +failing .* f +f +\d% +[1-9]\d* +- +\d+s ago: the disk is full`,
			`good1 +\S+ +ready .* f +f +[34]\d% +0 +200ms +-`,
			`slow +\S+ +ready .* f +f +[12]\d% +0 +2s\(10x\) +-`,
		} {
			if !regexp.MustCompile("(?m)^" + line + "$").MatchString(table) {
				t.Errorf("%s is not in\n%s", line, table)
			}
		}

		var got []string
		for line := range strings.Lines(b.command("workers", "--output", "json")) {
			var w struct {
				ID        string `json:"worker_id"`
				Slots     int
				Functions []string
				Failing   []string `json:"failing_functions"`
				Recent    []struct {
					Concern   string
					RunTime   string                   `json:"run_time"`
					LastError struct{ Message string } `json:"last_error"`
				}
			}
			if err := json.Unmarshal([]byte(line), &w); err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprint(w))
		}
		want := []string{
			"{bad 4 [f] [f] [{FAILING  {the disk is full}}]}", "{good1 4 [f] [] [{ 0.2s {}}]}",
			"{good2 4 [f] [] [{ 0.2s {}}]}", "{slow 4 [f] [] [{SLOW 2s {}}]}",
		}
		if !slices.Equal(got, want) {
			t.Errorf("the JSON has %q, want %q", got, want)
		}
	})
}

// troubledPair returns two balancers on one store, after a minute of calls. a has a slow worker, and b a failing one.
func (s *site) troubledPair() (a, b *linked) {
	a, b = s.pair(Options{})
	for _, at := range []*linked{a, b} {
		at.workAs("good1", taking(200*time.Millisecond), 4)
		at.workAs("good2", taking(200*time.Millisecond), 4)
	}
	a.workAs("slow", taking(2*time.Second), 4)
	b.workAs("worst", diskIsFull, 4)
	a.callEvery(100 * time.Millisecond)
	b.callEvery(200 * time.Millisecond).nextMinute()
	time.Sleep(50 * time.Millisecond) // no call ends at this moment, so all views agree
	return a, b
}

func TestGetPool_TwoBalancers_ListsTheWorstOfAllFirst(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.troubledPair()
		for _, c := range []struct {
			asked           *linked
			cluster         bool
			pageSize        int32
			workers, errors string
			total           int64
		}{
			{a, true, 0, "[worst@b slow@a good1@a good1@b good2@a good2@b]", "[the disk is full@b]", 6},
			{b, true, 2, "[worst@b slow@a]", "[the disk is full@b]", 6},
			{a, false, 0, "[slow@ good1@ good2@]", "[]", 3},
		} {
			req := &pb.GetPoolRequest{Function: "f", Cluster: c.cluster, PageSize: c.pageSize}
			pool, err := pb.NewAdminServiceClient(c.asked.conn).GetPool(t.Context(), req)
			if err != nil {
				t.Fatal(err)
			}
			var workers, errs []string
			for _, w := range pool.GetWorkers() {
				workers = append(workers, w.GetWorkerId()+"@"+w.GetNode())
			}
			for _, e := range pool.GetErrors() {
				errs = append(errs, e.GetLast().GetMessage()+"@"+e.GetNode())
			}
			if fmt.Sprint(workers) != c.workers || fmt.Sprint(errs) != c.errors || pool.GetTotalWorkers() != c.total {
				t.Errorf("%v: %v of %d workers, and the errors %v", req, workers, pool.GetTotalWorkers(), errs)
			}
			if hasUnasked := len(pool.GetCoverage().GetUnaskedNodes()) > 0; hasUnasked == c.cluster {
				t.Errorf("%v: the coverage is %v", req, pool.GetCoverage())
			}
		}
	})
}

func TestListPoolProblems_TwoBalancers_NamesTheBalancerOfEach(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, _ := at.troubledPair()
		own, err := pb.NewAdminServiceClient(a.conn).ListPoolProblems(t.Context(), &pb.ListPoolProblemsRequest{})
		if err != nil || len(own.GetProblems()) > 0 || !slices.Equal(own.GetCoverage().GetUnaskedNodes(), []string{"b"}) {
			t.Errorf("a alone reports %v, %v", own, err)
		}
		if p := a.wantProblems("worker_failing")[0]; p.GetWorkerId() != "worst" || p.GetNode() != "b" {
			t.Errorf("the problem is %v", p)
		}
		if said := a.doctorFinds("pools")[0].Said; !strings.HasPrefix(said, "at b: worst is failing") {
			t.Errorf("doctor says %q", said)
		}
	})
}

func TestFunctions_TwoBalancers_AddUpTheirCalls(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.troubledPair()
		callsIn := func(v admin.View) (calls admin.CallRates) {
			for f, err := range v.Functions(t.Context()) {
				if err != nil {
					t.Fatal(err)
				}
				calls = f.Calls
			}
			return calls
		}
		atA, atB := callsIn(admin.New(a.Client).BalancerView()), callsIn(admin.New(b.Client).BalancerView())
		sum := callsIn(admin.New(a.Client).ClusterView())
		for _, c := range []struct {
			what      string
			got, want float64
		}{
			{"successes at a", atA.Succeeded, 10},
			{"calls at b", atB.Succeeded + atB.Failed, 5},
			{"all successes", sum.Succeeded, atA.Succeeded + atB.Succeeded},
			{"all failures", sum.Failed, atB.Failed},
		} {
			if c.got == 0 || math.Abs(c.got-c.want) > c.want/20 {
				t.Errorf("%s: %g a second, want %g", c.what, c.got, c.want)
			}
		}
	})
}

func TestMetrics_CallsAndPoolProblems_NameOnlyMeasuredFunctions(t *testing.T) {
	w := watch(t, Options{Store: "memory:", Dispatch: dispatch.Options{Balance: balance.Options{MaxMeasured: 2}}})
	handle := func(_ context.Context, task worker.Task) ([]byte, error) {
		switch string(task.Payload) {
		case "error":
			return nil, errors.New("private text")
		case "bad input":
			return nil, worker.Fail("PRIVATE_REASON", errors.New("private text"))
		}
		return nil, nil
	}
	c := client.New(w.conn)
	defer c.Close()
	for _, function := range []struct {
		name     string
		payloads []string
	}{
		{"picky", []string{"good", "good", "bad input"}},
		{"broken", slices.Repeat([]string{"error"}, 5)},
		{"third", slices.Repeat([]string{"error"}, 5)},
		{"fourth", slices.Repeat([]string{"error"}, 6)},
	} {
		handlers := worker.Handlers{function.name: handle}
		(&linked{t: t, conn: w.conn}).work(handlers, 1)
		for _, payload := range function.payloads {
			_, err := c.Submit(t.Context(), client.Task{Function: function.name, Key: "private-key", Payload: []byte(payload)})
			if (err == nil) != (payload == "good") {
				t.Fatalf("%s with %s: %v", function.name, payload, err)
			}
		}
	}
	if err := w.submit("unknown"); err == nil {
		t.Fatal("a call without a worker has succeeded")
	}

	w.want(map[string]string{
		`reparto_function_calls_total{function="picky",outcome="succeeded"}`: "2",
		`reparto_function_calls_total{function="picky",outcome="rejected"}`:  "1",
		`reparto_function_calls_total{function="picky",outcome="timed_out"}`: "0",
		`reparto_function_calls_total{function="broken",outcome="failed"}`:   "5",
		`reparto_function_calls_total{function="third",outcome="failed"}`:    "",
		`reparto_function_calls_total{function="_other",outcome="failed"}`:   "11",
		`reparto_function_calls_total{function="_other",outcome="refused"}`:  "1",
		`reparto_pool_problems{function="picky",kind="function_failing"}`:    "0",
		`reparto_pool_problems{function="broken",kind="function_failing"}`:   "1",
		`reparto_pool_problems{function="broken",kind="overloaded"}`:         "0",
		`reparto_pool_problems{function="third",kind="function_failing"}`:    "",
		`reparto_pool_problems{function="_other",kind="function_failing"}`:   "2",
	})
	for name := range w.series() {
		if strings.Contains(strings.ToLower(name), "private") {
			t.Errorf("the series %s has a key or an error", name)
		}
	}
}

func TestGetPool_CallsReachMaxWait_AreCountedSinceTheFirst(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		b.setLimits(admin.FunctionLimits{MaxWait: time.Second})
		b.callEvery(10 * time.Second)
		time.Sleep(45 * time.Second)
		pool, err := pb.NewAdminServiceClient(b.conn).GetPool(t.Context(), &pb.GetPoolRequest{Function: "f"})
		if err != nil || len(pool.GetErrors()) != 1 {
			t.Fatalf("got %v, %v", pool, err)
		}
		group := pool.GetErrors()[0]
		lasted := (group.GetFirstAgo().AsDuration() - group.GetLast().GetAgo().AsDuration()).Round(time.Second)
		if n := group.GetCount(); n < 4 || lasted != time.Duration(n-1)*10*time.Second {
			t.Errorf("got %v", group)
		}
		if charted := b.s.sample().All.Calls.WithError; charted != group.GetCount() {
			t.Errorf("the console counts %d failed calls of %d", charted, group.GetCount())
		}
	})
}
