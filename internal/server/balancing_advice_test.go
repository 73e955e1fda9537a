package server

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/cli/commands"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// workOneAtATime connects four workers. Whatever its slots, each runs one call of 2 s at a time.
func (b *linked) workOneAtATime(slots int) {
	for i := range 4 {
		device := make(chan struct{}, 1)
		b.workAs(fmt.Sprint("w", i), func(ctx context.Context, _ worker.Task) ([]byte, error) {
			select {
			case device <- struct{}{}:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			time.Sleep(2 * time.Second)
			<-device
			return nil, nil
		}, slots)
	}
}

// overloadedDay offers twice the calls that four workers finish in five minutes. Each worker runs one call of 2 s at a
// time, and the callers hang up after 15 s. It returns the successes, of about 600 possible ones, and the log.
func overloadedDay(t *testing.T, slots int, l admin.FunctionLimits) (successes int, log string) {
	simulate(t, func(t *testing.T, at *site) {
		var output testkit.Output
		b := at.balancer("a", Options{Log: output.Logger(slog.LevelWarn)})
		b.setLimits(l)
		b.workOneAtATime(slots)
		var callers sync.WaitGroup
		var succeeded atomic.Int64
		for range 1200 {
			callers.Go(func() {
				ctx, hangUp := context.WithCancel(t.Context())
				defer hangUp()
				defer time.AfterFunc(15*time.Second, hangUp).Stop()
				if _, err := b.Submit(ctx, client.Task{Function: "f"}); err == nil {
					succeeded.Add(1)
				}
			})
			time.Sleep(251 * time.Millisecond)
		}
		callers.Wait()
		time.Sleep(time.Minute) // the last handlers return
		successes, log = int(succeeded.Load()), output.String()
	})
	return successes, log
}

func TestOverloadWarnings_AdvisedCommand_CuresTheOverload(t *testing.T) {
	for warning, slots := range map[string]int{"start too late": 1, "too many slots": 64} {
		t.Run(warning, func(t *testing.T) {
			before, log := overloadedDay(t, slots, admin.FunctionLimits{})
			advice := regexp.MustCompile(warning + `.*\\"reparto (functions limits [^\\]+)\\"`).FindStringSubmatch(log)
			if advice == nil {
				t.Fatalf("the log names no command:\n%s", log)
			}

			b, args := namedBalancer(t, "a", Options{}), strings.Fields(advice[1])
			var out strings.Builder
			args = append(args, "--balancer", b.s.Addr().String())
			if code := commands.Run(t.Context(), args, strings.NewReader(""), &out, &out); code != 0 {
				t.Fatalf("%v has ended with %d: %s", args, code, &out)
			}
			limits, _, err := admin.New(b.Client).FunctionLimits(t.Context(), "f")
			if err != nil {
				t.Fatal(err)
			}

			after, log := overloadedDay(t, slots, limits)
			t.Logf("%s: from %d to %d successes", advice[1], before, after)
			if before > 150 || after < 590 {
				t.Errorf("%d calls have succeeded before, and %d after", before, after)
			}
			if strings.Contains(log, "is overloaded") || strings.Count(log, "reached their function's max-wait") != 1 {
				t.Errorf("the log is now:\n%s", log)
			}
		})
	}
}
