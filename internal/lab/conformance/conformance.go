// Package conformance is the exam for SDKs in any language. Each row plays a scripted
// balancer over TCP against a new process of the SDK's driver; see docs/internals/sdk-drivers.md.
//
//	rows, err := conformance.Select("drain/*")
//	report, err := conformance.Run(ctx, []string{"node", "driver.mjs"}, rows, conformance.Options{})
//	fmt.Print(report.Text())
package conformance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/internal/lab/conformance/script"
)

// Row is one behaviour of an SDK, with the scenario that checks it.
type Row struct {
	// Name is group/case.
	Name string
	// Rule says what the SDK does, in Markdown.
	Rule   string
	traits traits
	play   func(*scene)
}

type traits uint8

const (
	// must: every SDK has to pass the row.
	must traits = 1 << iota
	// may: a driver may skip the row.
	may
	// timed: the row involves a timer of the SDK, which a busy machine can make it miss.
	// After a failure the row is played again with longer times; see scene.millis.
	timed
	// announced: the row runs only if the driver's hello has its group among the features. So a
	// driver that is older than the row still passes.
	announced
)

func (r Row) level() string {
	if r.traits&may != 0 {
		return "may"
	}
	return "must"
}

// skippedBy returns why a driver skips the row; empty if it does not.
func (r Row) skippedBy(hello *script.Event) string {
	if group := path.Dir(r.Name); r.traits&announced != 0 && !slices.Contains(hello.Features, group) {
		return "the driver does not announce the feature " + group
	}
	return hello.Skips[r.Name]
}

var allRows = slices.Concat(
	registerRows, handlerRows, failureRows, cancelRows, reconnectRows, heartbeatRows, startRows, drainRows,
	cutShortRows, restartRows, blobRows, accessRows, submitRows, durableRows, graphRows, outboxRows,
	waitRows, hungRows, outputRows, readRows, stepRows, journalRows, manualRows, uniqueRows, rescheduleRows,
	timeoutRows, tryRows, stepNameRows, pageRows, cleanUpRows, signalRows, orderRows, lifeRows,
	questionRows, replayRows, failedStepRows, jobRows, streamRows, limitRows, releaseRows,
)

// Select returns the rows whose names match one of the patterns, as in path.Match; without
// patterns, all rows. A pattern that matches no row is an error.
func Select(patterns ...string) ([]Row, error) {
	selected := map[string]bool{}
	for _, pattern := range patterns {
		found := false
		for _, r := range allRows {
			if ok, _ := path.Match(pattern, r.Name); ok { // an invalid pattern matches nothing
				found, selected[r.Name] = true, true
			}
		}
		if !found {
			return nil, fmt.Errorf("no row matches %q: give a name from docs/internals/conformance.md, or a pattern such as drain/*", pattern)
		}
	}
	return slices.DeleteFunc(slices.Clone(allRows), func(r Row) bool { return len(patterns) > 0 && !selected[r.Name] }), nil
}

// Options configure an exam. The zero value works.
type Options struct {
	// Parallel is how many rows run at a time. 0: 4.
	Parallel int
	// Timeout is how long a row waits for each thing that it expects. 0: a minute.
	Timeout time.Duration
	// Known are rows that are expected to fail. It is a failure if one of them passes.
	Known []Row
}

// Run examines the SDK behind a driver command, and blocks until all rows and their
// processes have ended. Failed rows are in the report; an error means that ctx ended, or that
// the driver did not start with a valid hello.
func Run(ctx context.Context, command []string, rows []Row, o Options) (Report, error) {
	if len(command) == 0 {
		return Report{}, errors.New("the driver's command is empty: give a program and its arguments")
	}
	o.Timeout = cmp.Or(o.Timeout, time.Minute)
	var all Report
	var hello *script.Event
	err := newScene(ctx, o.Timeout, 1).play(command, func(x *scene) {
		all.SDK, hello = x.driver.hello.SDK, x.driver.hello
		x.check(all.SDK != "", "hello has no sdk")
		for name, why := range hello.Skips {
			optional := slices.ContainsFunc(allRows, func(r Row) bool { return r.Name == name && r.traits&may != 0 })
			x.check(optional && why != "", "hello skips %q: only a may row can be skipped, and it needs a reason", name)
		}
	})
	if err != nil {
		return Report{}, fmt.Errorf("driver %q: %w", command, err)
	}
	all.Results = make([]Result, len(rows))
	var running errgroup.Group
	running.SetLimit(cmp.Or(o.Parallel, 4))
	for i, r := range rows {
		if why := r.skippedBy(hello); why != "" {
			all.Results[i] = Result{Name: r.Name, Level: r.level(), Rule: r.Rule, Verdict: Skipped, Detail: why}
			continue
		}
		running.Go(func() error {
			all.Results[i] = r.run(ctx, command, o)
			return ctx.Err()
		})
	}
	return all, running.Wait()
}

func (r Row) run(ctx context.Context, command []string, o Options) Result {
	began := time.Now()
	var err error
	for _, stretch := range []int64{1, 3, 7} {
		if err = newScene(ctx, o.Timeout, stretch).play(command, r.play); err == nil || r.traits&timed == 0 {
			break
		}
	}
	result := Result{Name: r.Name, Level: r.level(), Rule: r.Rule, Verdict: Passed, Took: time.Since(began)}
	known := slices.ContainsFunc(o.Known, func(k Row) bool { return k.Name == r.Name })
	switch {
	case err != nil && known:
		result.Verdict = Known
	case err != nil:
		result.Verdict, result.Detail = Failed, err.Error()
	case known:
		result.Verdict, result.Detail = Failed, "the row passes: remove it from the known failures"
	}
	return result
}
