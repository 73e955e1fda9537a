package commands

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"reparto/internal/cli"
	"reparto/worker"
)

// payroll has two steps that fail the first time. It catches their errors, and fails until both have succeeded.
func payroll(called *sync.Map) worker.Handler {
	return func(ctx context.Context, _ worker.Task) ([]byte, error) {
		var unpaid []string
		for _, name := range []string{"ann,jr", "bob"} {
			_, err := worker.Step(ctx, name, func(context.Context) (bool, error) {
				if _, before := called.LoadOrStore(name, true); before {
					return true, nil
				}
				return false, errors.New("no \x1b[31mfunds")
			})
			if err != nil {
				unpaid = append(unpaid, name)
			}
		}
		if _, err := worker.Step(ctx, "report", func(context.Context) (bool, error) { return true, nil }); err != nil {
			return nil, err
		}
		if len(unpaid) > 0 {
			return nil, fmt.Errorf("unpaid: %v", unpaid)
		}
		return []byte("paid"), nil
	}
}

func TestRetry_CaughtFailures_AreShownAndRepeatedOnRequest(t *testing.T) {
	b := startBalancer(t, worker.Handlers{"payroll": payroll(&sync.Map{})})
	b.want(t, cli.Failed, `.*`, "enqueue", "--wait", "--id", "p", "payroll", "x")
	b.want(t, cli.OK, `.*\nFAILED STEP .*\nbob +1 +\S+Z +1 +yes +no \\x1b\[31mfunds.*`, "get", "p")
	b.want(t, cli.OK, `.*"failed_steps":\[\{"name":"ann,jr"[^}]*"kept":true}.*`, "get", "--output", "json", "p")
	b.want(t, cli.OK, `.*step bob +FAILED [^\n]*no \\x1b[^\n]*1 try, at \S+Z, kept\n.*step report.*`, "tree", "p")
	b.want(t, cli.OK, `.*"kind":"failed-step","name":"bob".*"tries":1,"kept":true.*`, "tree", "--output", "json", "p")
	b.want(t, cli.Usage, `.*--repeat is empty.*`, "retry", "p", "--repeat", "")
	b.want(t, cli.Usage, `.*not work with --all.*`, "retry", "--all", "--function", "payroll", "--repeat-failed")
	b.want(t, cli.Failed, `.*ann,jr, bob.*`, "retry", "p", "--repeat", "eve")
	b.want(t, cli.Failed, `.*--repeat bob.*`, "retry", "p", "--from", "bob")

	b.want(t, cli.OK, `p [A-Z]+\np keeps 2 failures.*\n  bob: no .*"reparto retry p --repeat ann,jr".*`, "retry", "p")
	b.want(t, cli.Failed, `.*unpaid: \[ann,jr bob].*`, "wait", "p")
	b.want(t, cli.OK, `p [A-Z]+\np forgets kept failures: ann,jr\np keeps 1 failure.*`, "retry", "p", "--repeat", "ann,jr")
	b.want(t, cli.Failed, `.*unpaid: \[bob].*`, "wait", "p")
	b.want(t, cli.OK, `p [A-Z]+\np forgets kept failures: bob\n`, "retry", "p", "--repeat-failed")
	b.want(t, cli.OK, `paid\n`, "wait", "p")
}

func TestTree_ChildCatchesAFailureAndSavesNothing_ShowsIt(t *testing.T) {
	b := startBalancer(t, worker.Handlers{
		"order": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			return worker.Call(ctx, "notify", worker.ChildTask{Function: "notify"})
		},
		"notify": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			_, _ = worker.Step(ctx, "mail", func(context.Context) (bool, error) { return false, errors.New("bounced") })
			return nil, nil
		},
	})
	b.want(t, cli.OK, `.*`, "enqueue", "--wait", "--id", "o", "order", "x")
	b.want(t, cli.OK, `.*step mail +FAILED [^\n]*bounced.*`, "tree", "o")
}
