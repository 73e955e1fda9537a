package worker_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

const doomedTries, doomedAttempts = 2, 10

// generateDoomed returns a random workflow with one step that always fails. That step comes after other parts of the
// workflow, runs in parallel with them, or is nested in another step.
func generateDoomed(seed uint64) *node {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 4))}
	n := &node{kind: "doomed", name: "doomed"}
	for level := range 2 {
		kind := g.pick("sequence group waitgroup nested")
		n = &node{kind: kind, name: fmt.Sprint("around", level), parts: []*node{g.node(1, false), n}}
	}
	return n
}

// doomedStep runs a step that always fails, and counts its executions, so that the test can check the retry limit. A
// workflow's count of attempts starts over whenever it saves a step, so the limit applies only between two saves.
// doomedCalls[k] therefore counts the executions made while the workflow had k saved steps. The sleeps between a step's
// retries are saved too, but they don't reset the attempts, so k leaves them out.
func (p *pass) doomedStep(ctx context.Context, n *node) error {
	options := worker.StepOptions{Attempts: doomedTries, Backoff: 2 * time.Second}
	return worker.DoWith(ctx, n.name, options, func(ctx context.Context) error {
		info, err := client.FromContext(ctx).Get(ctx, "run", client.WithSteps())
		if err != nil {
			return err
		}
		progress := 0
		for _, step := range info.Steps {
			if !strings.Contains(step.Name, "~retry/") {
				progress++
			}
		}
		p.trial.locked(func() { p.trial.doomedCalls[progress]++ })
		return errDown
	})
}

func TestRun_GeneratedHandlersMeetAnEndlessOutage_MakeBoundedCalls(t *testing.T) {
	for seed := range uint64(testkit.Scale(15, 60)) {
		trial := newTrial(seed, generateDoomed(seed))
		// Each attempt of the workflow may execute the failing step doomedTries times. Each kill of the worker may
		// interrupt one execution, which is then repeated.
		allowed := doomedTries*doomedAttempts + trial.kills
		atSite(t, func(s *site) {
			parent := trial.start(s, doomedAttempts)
			trial.send(s.Context(), s)
			_, err := s.Wait(s.Context(), "run")
			if _, failed := errors.AsType[*client.TaskError](err); !failed {
				t.Errorf("seed %d: got %v, want a failure", seed, err)
			}
			parent.stop()
			trial.goroutines.Wait()
		})
		var most, total int
		for _, calls := range trial.doomedCalls {
			most, total = max(most, calls), total+calls
		}
		// The lower bound is only one execution of the failing step per attempt of the workflow, since a parallel
		// branch may fail, and end the attempt before the step is retried. A kept failure lifts that bound.
		if most > allowed || total < doomedAttempts && !trial.isWarned {
			t.Errorf("seed %d: %d calls, and %d without progress; want %d to %d\n%v",
				seed, total, most, doomedAttempts, allowed, trial.program)
		}
	}
}

// A step that always fails must end its workflow, even if the balancer restarts between the workflow's attempts. The
// step "charge" is retried once after a backoff. The step "slow" keeps the handler running during that backoff, so the
// retry happens in the same attempt. "charge" thus executes twice in each of the workflow's three attempts.
func TestStep_KeepsFailingAcrossARestart_EndsTheRunWithALogLine(t *testing.T) {
	atSite(t, func(at *site) {
		s := &shop{}
		s.serve(at, runs(func(ctx context.Context) error {
			slow := make(chan error)
			go func() {
				slow <- errorOf(worker.Step(ctx, "slow", func(context.Context) (int, error) {
					time.Sleep(5 * time.Second)
					return 0, errDeclined
				}))
			}()
			options := worker.StepOptions{Attempts: 2, Backoff: 2 * time.Second}
			err := worker.DoWith(ctx, "charge", options, func(context.Context) error {
				s.effect("charge")
				return errDown
			})
			return errors.Join(err, <-slow)
		}).With(worker.RetryPolicy{Backoff: time.Minute}.Wrap))
		at.begin("")
		time.Sleep(100 * time.Second)
		at.balancer.Stop()
		at.startBalancer()
		at.wantFailure("HANDLER_ERROR", errDown.Error())
		s.want(at, "charge charge charge charge charge charge")
		s.wantWarnings(at, "no attempts left", 1)
	})
}
