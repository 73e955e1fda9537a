package repartotest_test

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
	"reparto/worker/typed"
)

// This file has the code of docs/guides/unique-jobs.md and job-recipes.md.

func readFeed(context.Context, string) error          { return nil }
func saveEvent(context.Context, string, string) error { return nil }

var Export = typed.DefineJob[string]("export")

func requestExport(ctx context.Context, c *typed.Client, shop string) (id string, err error) {
	return Export.Enqueue(ctx, c, shop, typed.Options{Unique: shop})
}

var Snapshot = typed.DefineJob[string]("snapshot", typed.Options{UniqueUntilStart: true}).Unique()

func pageEdited(ctx context.Context, c *typed.Client, page string) (id string, err error) {
	return Snapshot.Enqueue(ctx, c, page)
}

func serveQueues(ctx context.Context, mails, videos worker.Handlers) error {
	queues, ctx := errgroup.WithContext(ctx) // pass the context of signal.NotifyContext
	queues.Go(func() error { return worker.Serve(ctx, "", mails, worker.Options{Slots: 20}) })
	queues.Go(func() error { return worker.Serve(ctx, "", videos, worker.Options{Slots: 2}) })
	return queues.Wait()
}

var Refresh = typed.DefineJob[typed.None]("refresh").Unique()

func startRefreshing(ctx context.Context, c *typed.Client) error {
	if err := Refresh.Schedule(ctx, c, typed.None{}, typed.Schedule{Every: time.Hour}); err != nil {
		return err
	}
	_, err := Refresh.Enqueue(ctx, c, typed.None{})
	return err
}

var Remind = typed.DefineJob[string]("remind", typed.Options{Retention: 25 * time.Hour})

func remindOnceADay(ctx context.Context, c *typed.Client, user string, now time.Time) (id string, err error) {
	return Remind.Enqueue(ctx, c, user, typed.Options{ID: "remind-" + user + "-" + now.UTC().Format(time.DateOnly)})
}

var Poll = typed.DefineJob[string]("poll", typed.Options{UniqueUntilStart: true}).Unique()

func poll(ctx context.Context, t worker.Task, feed string) error {
	if err := readFeed(ctx, feed); err != nil {
		return err
	}
	_, err := Poll.Enqueue(ctx, client.FromContext(ctx), feed, typed.Options{Delay: 5 * time.Minute})
	return err
}

var Digest = typed.DefineJob[string]("digest", typed.Options{UniqueUntilStart: true}).Unique()

func addToDigest(ctx context.Context, c *typed.Client, user, event string) (id string, err error) {
	if err := saveEvent(ctx, user, event); err != nil {
		return "", err
	}
	return Digest.Enqueue(ctx, c, user, typed.Options{Delay: 10 * time.Minute})
}

func noError[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestRecipes_CodeOfThePages_IsInThisFile(t *testing.T) {
	source := string(noError(os.ReadFile("guide_recipes_test.go")))
	for _, page := range []string{"unique-jobs.md", "job-recipes.md"} {
		text := string(noError(os.ReadFile("../docs/guides/" + page)))
		for _, block := range regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(text, -1) {
			if !strings.Contains(source, block[1]) {
				t.Errorf("%s has code that is not tested:\n%s", page, block[1])
			}
		}
	}
}

func TestRecipes_CalledAgain_AddAJobOnlyWhenThePageSaysSo(t *testing.T) {
	b, now := repartotest.Start(t), time.Now()
	ctx, c := t.Context(), b.Client()
	for _, recipe := range []struct {
		job                    typed.Job[string]
		call                   func() (string, error)
		whileRunning, afterEnd bool // the call makes a new job
	}{
		{Export, func() (string, error) { return requestExport(ctx, c, "acme") }, false, true},
		{Snapshot, func() (string, error) { return pageEdited(ctx, c, "home") }, true, true},
		{Remind, func() (string, error) { return remindOnceADay(ctx, c, "ada", now) }, false, false},
		{Digest, func() (string, error) { return addToDigest(ctx, c, "ada", "liked") }, true, true},
	} {
		first, second, during := noError(recipe.call()), noError(recipe.call()), make(chan string, 1)
		b.Work(recipe.job.Handlers(func(_ context.Context, task worker.Task, _ string) error {
			if task.ID == first {
				during <- noError(recipe.call())
			}
			return nil
		}), worker.Options{})
		noError(0, b.Finish(ctx, first))
		got := [3]bool{second != first, <-during != first, noError(recipe.call()) != first}
		if got != [3]bool{false, recipe.whileRunning, recipe.afterEnd} {
			t.Errorf("%s: a new job before, during and after the run: %v", recipe.job.Name(), got)
		}
	}
}

func TestRecipes_StartsAndSuccessors_LeaveOneWaitingJob(t *testing.T) {
	b := repartotest.Start(t)
	ctx, c := t.Context(), b.Client()
	b.Work(Poll.Handlers(poll), worker.Options{})
	for range 3 {
		noError(0, startRefreshing(ctx, c))
		noError(0, b.Finish(ctx, noError(Poll.Enqueue(ctx, c, "news"))))
	}
	refreshes, polls := repartotest.Enqueued(ctx, b, Refresh), repartotest.Enqueued(ctx, b, Poll)
	if len(refreshes) != 1 || len(polls) != 4 {
		t.Errorf("got %d refreshes and %d polls; want 1 and 4", len(refreshes), len(polls))
	}
}

func TestRecipes_OneQueueIsFull_TheOtherRunsAndBothDrain(t *testing.T) {
	b := repartotest.Start(t)
	t.Setenv("REPARTO_BALANCER", b.Address())
	ctx, c := t.Context(), b.Client()
	serving, stop := context.WithCancel(ctx)
	started, ended := make(chan string, 2), make(chan error)
	slow := Export.Handlers(func(_ context.Context, task worker.Task, _ string) error {
		started <- task.ID
		<-serving.Done()
		return nil
	})
	go func() { ended <- serveQueues(serving, SendMail.Handlers(sendMail), slow) }()
	noError(Export.EnqueueAll(ctx, c, []string{"a", "b"}))
	running := []string{testkit.Receive(t, "a start", started), testkit.Receive(t, "a second start", started)}
	noError(0, b.Finish(ctx, noError(SendMail.Enqueue(ctx, c, Mail{To: "ada"}))))
	stop()
	noError(0, <-ended)
	for _, id := range running {
		if err := Export.Wait(ctx, c, id); err != nil {
			t.Error(err)
		}
	}
}

func TestPriority_OfAnotherFunctionOfTheWorker_GoesFirst(t *testing.T) {
	b := repartotest.Start(t)
	ctx, c := t.Context(), b.Client()
	noError(Export.EnqueueAll(ctx, c, []string{"3", "3", "3"}))
	noError(Remind.EnqueueAll(ctx, c, []string{"2", "2"}, typed.Options{Priority: 2}))
	started := make(chan string, 5)
	note := func(_ context.Context, _ worker.Task, priority string) error {
		started <- priority
		return nil
	}
	b.Work(worker.Merge(Export.Handlers(note), Remind.Handlers(note)), worker.Options{Slots: 1})
	if got := <-started + <-started; got != "22" {
		t.Errorf("the first jobs have the priorities %s", got)
	}
}
