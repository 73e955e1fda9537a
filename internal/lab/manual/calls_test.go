//go:build unix

package manual

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
)

var callGuides = []guide{
	{"docs/guides/calls.md", []string{"runModel []float64"}, checkCalls},
	{"docs/guides/streaming.md", []string{"toSpanish string", "show"}, checkStreaming},
	{"docs/guides/streaming.md#batch-calls", []string{"scoreAll []float64"}, checkBatches},
}

func checkCalls(e *example) {
	e.returns("runModel", []float64{0.5, 1.5})
	e.work()
	e.equal(e.call("vectorOf", "hello"), "[0.5,1.5]")
	e.contains(e.enter("submit --timeout 15s"), "[0.5,1.5]")

	e.returns("runModel", errDown)
	_, err := e.try("vectorOf", "hello")
	e.contains(err, errDown.Error())
	e.equal(len(e.calls("runModel", 3)), 3) // the error is not retried

	e.continueOn("docs/guides/balancing.md", inTurn(checkOverload, checkBalancing))
	e.contains(e.enter("--default-attempt-timeout"), "least-busy") // internal/lab/bench/peers runs the whole block
}

// continueOn checks a page that has only commands, for the worker of the current page. All of them must run.
func (e *example) continueOn(page string, check func(*example)) {
	first := e.source.page
	e.source.page = page
	defer func() { e.source.page = first }()
	check(e)
	for _, command := range e.commands() {
		if !e.ran[command] {
			e.Errorf("the check of %s does not run %q", page, command)
		}
	}
}

func checkStreaming(e *example) {
	e.work()
	e.returns("toSpanish", "Hola.")
	e.contains(e.enter("--stream"), "Hola.Hola.")
	e.equal(e.call("showTranslation", []string{"Hello.", "Hi."}), "2")
	e.equal(e.calls("show", 2), "[Hola. Hola.]")
	e.returns("toSpanish", errDown)
	_, err := e.try("showTranslation", []string{"Hello."})
	e.contains(err, errDown.Error())
}

// submitDocument calls a function of the page with a text of this length.
func (e *example) submitDocument(ctx context.Context, function string, length int) (string, error) {
	payload := fmt.Appendf(nil, `{"text": %q}`, strings.Repeat("a", length))
	out, err := e.client.Submit(ctx, client.Task{Function: function, Payload: payload})
	return string(out.Result), err
}

func (e *example) awaitLoad(function string, running, queued int64) {
	e.Helper()
	testkit.Eventually(e, fmt.Sprintf("%d calls of %s run, and %d wait", running, function, queued), func() bool {
		for f, err := range admin.New(e.client).Functions(e.ctx) {
			noError(e.T, err)
			if f.Name == function {
				return f.Running == running && f.Queued == queued
			}
		}
		return false
	})
}

// checkOverload fills the limit, and lets the callers leave. Later checks need the slots that this must free.
func checkOverload(e *example) {
	e.contains(e.enter("workers"), "FAILED")
	e.enter("--on-limit")
	e.hold("runModel")
	ctx, leave := context.WithCancel(e.ctx)
	defer leave()
	var callers errgroup.Group
	for range 48 {
		callers.Go(func() error {
			_, err := e.submitDocument(ctx, "embed", 1)
			return err
		})
	}
	e.awaitLoad("embed", 4, 44)
	_, err := e.submitDocument(ctx, "embed", 1)
	e.contains(fmt.Sprintf("%#v", err), "RATE_LIMITED")
	e.equal(e.call("vectorOf", "refused"), "null")
	leave()
	e.contains(callers.Wait(), "cancel")
	e.contains(e.enter("--max-wait"), "6s")
}

// checkBalancing enters the commands for the policies. The tests of the server check their effects.
func checkBalancing(e *example) {
	e.contains(e.enter("--balance least-busy"), "least-busy")
	e.contains(e.enter("--balance by-key"), "by-key")
	e.on("runModel", func(context.Context, string) (any, error) { return []float64{2.5}, nil })
	e.contains(e.enter("--key chat-17"), "[2.5]")
}

func checkBatches(e *example) {
	e.work()
	e.returns("scoreAll", errDown)
	_, err := e.submitDocument(e.ctx, "score", 1)
	e.contains(err, errDown.Error())

	// A call that the balancer counts as running may not have reached its handler, so one round may form no batch.
	testkit.Eventually(e, "the model gets a batch of several texts", func() bool {
		scoreFourAtOnce(e)
		return slices.ContainsFunc(e.calls("scoreAll", 1), func(texts string) bool { return strings.Contains(texts, ",") })
	})
}

// scoreFourAtOnce keeps the model busy until four calls run, and checks that each caller gets its own score.
func scoreFourAtOnce(e *example) {
	busy, release := context.WithCancel(e.ctx)
	defer release()
	e.on("scoreAll", func(_ context.Context, args string) (any, error) {
		<-busy.Done()
		var texts []string
		err := json.Unmarshal([]byte(args), &texts)
		var scores []float64
		for _, text := range texts {
			scores = append(scores, float64(len(text))+0.5)
		}
		return scores, err
	})
	var callers errgroup.Group
	scores := make([]string, 4)
	for i := range scores {
		callers.Go(func() (err error) {
			scores[i], err = e.submitDocument(e.ctx, "score", i)
			return err
		})
	}
	e.awaitLoad("score", 4, 0)
	release()
	noError(e.T, callers.Wait())
	e.equal(scores, "[0.5 1.5 2.5 3.5]")
}
