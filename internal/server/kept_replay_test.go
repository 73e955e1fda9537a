package server

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/problem"
	"reparto/worker"
)

// provider is the step "send", which fails in its first call.
type provider struct {
	calls   atomic.Int32
	repeats atomic.Bool // a deploy has given the step RepeatFailure
}

func (p *provider) send(ctx context.Context) error {
	return worker.DoWith(ctx, "send", worker.StepOptions{RepeatFailure: p.repeats.Load()}, func(context.Context) error {
		if p.calls.Add(1) == 1 {
			return errors.New("503")
		}
		return nil
	})
}

func doStep(ctx context.Context, name string, err error) error {
	return worker.Do(ctx, name, func(context.Context) error { return err })
}

func sendAndTidy(ctx context.Context, p *provider) error {
	return errors.Join(p.send(ctx), doStep(ctx, "tidy", nil))
}

type sendingHandler func(context.Context, *provider) error

// startSending runs the job "t", whose attempts are ten seconds apart, and returns after the first.
func startSending(at *site, h sendingHandler) (*observed, *provider) {
	b, p := at.observed(Options{}), new(provider)
	b.work(worker.Handlers{"f": worker.RetryByDefault(func(ctx context.Context, _ worker.Task) ([]byte, error) {
		return nil, h(ctx, p)
	})}, 1)
	backoff := client.Backoff{Initial: 10 * time.Second, Maximum: 10 * time.Second}
	b.enqueueJob(client.DurableTask{ID: "t", Function: "f", MaxAttempts: 20, Backoff: backoff})
	time.Sleep(5 * time.Second)
	return b, p
}

// keptReplay returns the explanation of "t", and the problem of a kept failure or nil.
func (b *observed) keptReplay() (string, *pb.Problem) {
	b.t.Helper()
	resp, err := pb.NewAdminServiceClient(b.conn).ListProblems(b.t.Context(), &pb.ListProblemsRequest{})
	if err != nil {
		b.t.Fatal(err)
	}
	explanation := b.command("explain", "t")
	isKept := func(p *pb.Problem) bool { return p.GetKind() == string(problem.KeptFailure) }
	at := slices.IndexFunc(resp.GetProblems(), isKept)
	if at < 0 {
		return explanation, nil
	}
	return explanation, resp.GetProblems()[at]
}

func (b *observed) wantNoKeptReplay() {
	b.t.Helper()
	explanation, found := b.keptReplay()
	if strings.Contains(explanation, "kept failure") || found != nil {
		b.t.Fatalf("the explanation is %q, and the problem %v", explanation, found)
	}
}

var spinningHandlers = map[string]sendingHandler{
	"a step follows the failure": sendAndTidy,
	"a step around both passes it on": func(ctx context.Context, p *provider) error {
		return worker.Do(ctx, "upload", func(ctx context.Context) error { return sendAndTidy(ctx, p) })
	},
	"the handler raises its own error": func(ctx context.Context, p *provider) error {
		if sendAndTidy(ctx, p) != nil {
			return errors.New("1 item has failed")
		}
		return nil
	},
	"a poller notes its status": func(ctx context.Context, p *provider) error {
		if p.send(ctx) == nil {
			return nil
		}
		if err := worker.Checkpoint(ctx, "down at", time.Now()); err != nil {
			return err
		}
		return worker.Snooze(10*time.Second + time.Millisecond) // so that it never runs at the instant of a survey
	},
}

func TestKeptFailure_AttemptOnlyReplaysIt_IsNamedWithTwoCuresThatWork(t *testing.T) {
	cures := map[string]func(b *observed, p *provider, explanation string){
		"deploy": func(_ *observed, p *provider, _ string) { p.repeats.Store(true) },
		"repeat": func(b *observed, _ *provider, explanation string) {
			for _, command := range regexp.MustCompile(`"reparto ([^"]+)"`).FindAllStringSubmatch(explanation, -1) {
				b.command(strings.Fields(command[1])...)
			}
		},
	}
	for name, h := range spinningHandlers {
		for cureName, cure := range cures {
			t.Run(name+"/"+cureName, func(t *testing.T) {
				simulate(t, func(t *testing.T, at *site) {
					b, p := startSending(at, h)
					b.wantNoKeptReplay()
					time.Sleep(10 * time.Second)
					explanation, found := b.keptReplay()
					wantTexts(t, explanation, "Attempt 2 has", "kept failure of send.", "decision=False", "--repeat send")
					wantTexts(t, found.GetProblem()+found.GetRemedy(), "kept failure of send,", "RepeatFailure", "--repeat")
					wantTexts(t, b.command(found.GetArguments()...), "--repeat send")

					cure(b, p, explanation)
					_, err := b.Wait(t.Context(), "t")
					if err != nil || p.calls.Load() != 2 {
						t.Fatalf("the job has ended with %v, after %d calls of the step", err, p.calls.Load())
					}
					b.wantNoKeptReplay()
				})
			})
		}
	}
}

func TestKeptFailure_NobodyAsks_ReachesTheLog(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b, _ := startSending(at, spinningHandlers["a poller notes its status"])
		time.Sleep(2 * time.Minute)
		wantTexts(t, b.log.String(), "step=send", "kind=kept_failure")
	})
}

func TestKeptFailure_RunGoesOnWithoutIt_IsNotNamed(t *testing.T) {
	var pages atomic.Int32
	for name, after := range map[string]func(context.Context) error{
		"its fallback fails in the same way": func(ctx context.Context) error {
			return doStep(ctx, "second bank", errors.New("503"))
		},
		"each attempt saves a step": func(ctx context.Context) error {
			if err := doStep(ctx, fmt.Sprint("page/", pages.Add(1)), nil); err != nil {
				return err
			}
			return worker.Snooze(10 * time.Second)
		},
		"it sleeps": func(ctx context.Context) error {
			return errors.Join(worker.Sleep(ctx, "short", 10*time.Second), worker.Sleep(ctx, "long", time.Hour))
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				b, _ := startSending(at, func(ctx context.Context, p *provider) error {
					_ = p.send(ctx)
					return after(ctx)
				})
				for range 3 {
					time.Sleep(10 * time.Second)
					b.wantNoKeptReplay()
				}
			})
		})
	}
}
