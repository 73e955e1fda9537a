package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli/doctor"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// steadyCalls is a stream of calls of the function f, whose callers hang up after 15 s.
type steadyCalls struct {
	succeeded, failed atomic.Int64
	stop              func() error
}

// callEvery makes calls until the test ends.
func (b *linked) callEvery(pause time.Duration) *steadyCalls {
	calls := new(steadyCalls)
	calls.stop = testkit.Background(b.t, func(ctx context.Context) error {
		var callers sync.WaitGroup
		for ctx.Err() == nil {
			callers.Go(func() {
				ctx, hangUp := context.WithCancel(context.WithoutCancel(ctx))
				defer hangUp()
				defer time.AfterFunc(15*time.Second, hangUp).Stop()
				if _, err := b.Submit(ctx, client.Task{Function: "f"}); err == nil {
					calls.succeeded.Add(1)
				} else {
					calls.failed.Add(1)
				}
			})
			time.Sleep(pause)
		}
		callers.Wait()
		return nil
	})
	return calls
}

// nextMinute returns how many calls succeed and fail during the next minute.
func (c *steadyCalls) nextMinute() (succeeded, failed int64) {
	succeeded, failed = c.succeeded.Load(), c.failed.Load()
	time.Sleep(time.Minute)
	return c.succeeded.Load() - succeeded, c.failed.Load() - failed
}

// taking returns a handler that succeeds after some time.
func taking(d time.Duration) worker.Handler {
	return func(context.Context, worker.Task) ([]byte, error) {
		time.Sleep(d)
		return nil, nil
	}
}

func diskIsFull(context.Context, worker.Task) ([]byte, error) {
	return nil, errors.New("the disk is full")
}

// wantProblems checks that ListPoolProblems and doctor both report exactly these kinds, and returns the problems.
func (b *linked) wantProblems(kinds ...string) []*pb.PoolProblem {
	b.t.Helper()
	resp, err := pb.NewAdminServiceClient(b.conn).ListPoolProblems(b.t.Context(), &pb.ListPoolProblemsRequest{Cluster: true})
	if err != nil {
		b.t.Fatal(err)
	}
	problems := resp.GetProblems()
	if !slices.EqualFunc(problems, kinds, func(p *pb.PoolProblem, kind string) bool { return p.GetKind() == kind }) {
		b.t.Fatalf("the problems are %v, want %v", problems, kinds)
	}
	found := b.doctorFinds("pools")
	agrees := slices.EqualFunc(found, problems, func(f doctor.Finding, p *pb.PoolProblem) bool {
		return f.Status == doctor.Warn && f.Values["kind"] == p.GetKind() && f.Values["command"] == p.GetCommand()
	})
	if len(kinds) == 0 {
		agrees = len(found) == 1 && found[0].Status == doctor.OK
	}
	if !agrees {
		b.t.Fatalf("doctor finds %+v, want %v", found, kinds)
	}
	return problems
}

// follow runs the command of a problem.
func (b *linked) follow(p *pb.PoolProblem) {
	b.t.Helper()
	args, isOurs := strings.CutPrefix(p.GetCommand(), "reparto ")
	if !isOurs || !strings.Contains(p.GetRemedy(), p.GetCommand()) {
		b.t.Fatalf("the problem has no command: %v", p)
	}
	b.command(strings.Fields(args)...)
}

// slotsOfOverloads has the slots with which workOneAtATime shows each kind of overload.
var slotsOfOverloads = map[string]int{"overloaded": 1, "too_many_slots": 64}

// wantCuredOverload offers twice the 120 calls that the workers finish in a minute, and then applies cure.
func (b *linked) wantCuredOverload(kind string, cure func(*pb.PoolProblem)) {
	b.t.Helper()
	b.workOneAtATime(slotsOfOverloads[kind])
	calls := b.callEvery(251 * time.Millisecond)
	time.Sleep(time.Minute)
	before, _ := calls.nextMinute()
	for range 12 { // an alert needs a problem without gaps
		b.wantProblems(kind)
		time.Sleep(10 * time.Second)
	}
	problem := b.wantProblems(kind)[0]
	cure(problem)

	time.Sleep(time.Minute)
	remaining := b.wantProblems("max_wait")[0] // there are still too few workers
	if advised := problem.GetMaxWait().AsDuration(); advised == 0 || advised != remaining.GetMaxWait().AsDuration() {
		b.t.Errorf("the max_wait differs between %v and %v", problem, remaining)
	}
	if after, _ := calls.nextMinute(); before > 30 || after < 118 {
		b.t.Errorf("%d calls a minute have succeeded before, and %d after", before, after)
	}
	_ = calls.stop()
	time.Sleep(time.Minute)
	b.wantProblems()
}

func TestPoolProblems_Overload_IsCuredByItsCommand(t *testing.T) {
	for kind := range slotsOfOverloads {
		t.Run(kind, func(t *testing.T) {
			simulate(t, func(_ *testing.T, at *site) {
				b := at.balancer("a", Options{})
				b.wantCuredOverload(kind, b.follow)
			})
		})
	}
}

func TestPoolProblems_OverloadWithLimitsInFile_IsCuredByItsKeys(t *testing.T) {
	for kind := range slotsOfOverloads {
		t.Run(kind, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				path := filepath.Join(t.TempDir(), "functions.yaml")
				writeLimits := func(keys string) {
					if err := os.WriteFile(path, []byte("functions: {f: "+keys+"}"), 0o600); err != nil {
						t.Fatal(err)
					}
				}
				writeLimits("{max-running: 1000}")
				at.balancer("a", Options{Functions: path}).wantCuredOverload(kind, func(p *pb.PoolProblem) {
					keys := regexp.MustCompile(`(\{.*\}) in the file of --functions`).FindStringSubmatch(p.GetRemedy())
					if keys == nil || p.GetCommand() != "" || !p.GetLimitsInFile() {
						t.Fatalf("want keys for the file, and no command: %v", p)
					}
					writeLimits(keys[1])
				})
			})
		})
	}
}

func TestPoolProblems_FailingWorker_IsCuredByItsCommand(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		b.workAs("good", taking(time.Second), 4)
		b.workAs("bad", diskIsFull, 4)
		calls := b.callEvery(503 * time.Millisecond)
		if _, failed := calls.nextMinute(); failed == 0 {
			t.Fatal("no call has failed")
		}
		p := b.wantProblems("worker_failing")[0]
		if p.GetWorkerId() != "bad" || p.GetLastError().GetMessage() != "the disk is full" {
			t.Errorf("the problem is %v", p)
		}

		b.follow(p)
		b.wantProblems()
		if succeeded, failed := calls.nextMinute(); succeeded < 118 || failed > 0 {
			t.Errorf("%d calls have succeeded since, and %d have failed", succeeded, failed)
		}
		b.wantProblems()
	})
}

func TestPoolProblems_MaxWaitWhilePaused_IsCuredByItsCommand(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		b.workAs("w", taking(time.Second), 4)
		b.setLimits(admin.FunctionLimits{MaxWait: 6 * time.Second})
		b.command("pause", "f")
		calls := b.callEvery(503 * time.Millisecond)
		time.Sleep(time.Minute)

		b.follow(b.wantProblems("unserved")[0])
		time.Sleep(20 * time.Second)
		b.wantProblems()
		if succeeded, failed := calls.nextMinute(); succeeded < 118 || failed > 0 {
			t.Errorf("%d calls have succeeded since, and %d have failed", succeeded, failed)
		}
	})
}

func TestPoolProblems_BadInput_IsNone(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		for i := range 3 {
			b.workAs(fmt.Sprint("w", i), func(context.Context, worker.Task) ([]byte, error) {
				return nil, worker.Fail("BAD_INPUT", errors.New("no such picture"))
			}, 4)
		}
		if _, failed := b.callEvery(503 * time.Millisecond).nextMinute(); failed < 100 {
			t.Fatalf("only %d calls were rejected", failed)
		}
		b.wantListed()
	})
}

func TestPoolProblems_RollingDeploy_IsNone(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		for i := range 3 {
			b.workAs(fmt.Sprint("old-", i), taking(time.Second), 2)
		}
		calls := b.callEvery(251 * time.Millisecond)
		for i := range 3 {
			time.Sleep(20 * time.Second)
			b.command("drain", fmt.Sprint("old-", i))
			for range 10 {
				time.Sleep(time.Second)
				b.wantListed()
			}
			b.workAs(fmt.Sprint("new-", i), taking(time.Second), 2)
		}
		calls.nextMinute()
		b.wantListed()
		if failed := calls.failed.Load(); failed > 0 {
			t.Errorf("%d calls have failed", failed)
		}
	})
}
