package repartotest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/repartotest"
	"reparto/worker"
	"reparto/worker/typed"
)

// This file has the code of docs/reference/go.md.

func add(ctx context.Context, t worker.Task, numbers []int) (total int, err error) {
	if len(numbers) == 0 {
		return 0, worker.Fail("NO_NUMBERS", errors.New("there is nothing to add"))
	}
	for _, n := range numbers {
		total += n
	}
	return total, nil
}

func work(ctx context.Context, address string) error {
	return worker.Serve(ctx, address, worker.Handlers{
		"add": worker.JSON(add),
		"upper": func(ctx context.Context, t worker.Task) ([]byte, error) {
			return bytes.ToUpper(t.Payload), nil
		},
	}, worker.Options{Slots: 8, DrainTimeout: 30 * time.Second})
}

func runTasks(ctx context.Context, address string, w io.Writer) error {
	c, err := client.Connect(address) // such as "localhost:9090"
	if err != nil {
		return err
	}
	defer c.Close()

	out, err := c.Submit(ctx, client.Task{Function: "upper", Payload: []byte("hola")})
	if err != nil {
		return err
	}
	fmt.Fprintln(w, string(out.Result)) // HOLA

	_, err = client.SubmitJSON[int](ctx, c, client.Task{Function: "add"}, []int{})
	if failed, ok := errors.AsType[*client.TaskError](err); ok {
		fmt.Fprintln(w, failed.Reason) // NO_NUMBERS
	}
	return nil
}

func TestGuide_WorkerAndClient_PrintWhatTheCommentsSay(t *testing.T) {
	b := repartotest.Start(t)
	ctx, stop := context.WithCancel(t.Context())
	worked := make(chan error)
	go func() {
		err := work(ctx, b.Address())
		stop() // the client must not wait for a worker that has ended
		worked <- err
	}()
	var out strings.Builder
	err := runTasks(ctx, b.Address(), &out)
	stop()
	if err := errors.Join(err, <-worked); err != nil || out.String() != "HOLA\nNO_NUMBERS\n" {
		t.Errorf("printed %q, %v", out.String(), err)
	}
}

var Add = typed.Define[[]int, int]("add")

func TestGuide_DefinitionWithPolicy_Runs(t *testing.T) {
	b := repartotest.Start(t)
	ctx, c := t.Context(), b.Client()
	handlers := Add.Handlers(add)
	policy := worker.RetryPolicy{On: []error{os.ErrDeadlineExceeded}, Backoff: time.Second, MaxBackoff: time.Minute}
	handlers = handlers.With(policy.Wrap)
	b.Work(handlers)
	total, err := Add.Run(ctx, c, []int{1, 2, 3}, client.DurableTask{Priority: 1})
	if total != 6 || err != nil {
		t.Errorf("got %d, %v", total, err)
	}
}

func TestGuide_EachBlockOfCode_IsInThisFile(t *testing.T) {
	read := func(name string) string {
		content, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return strings.ReplaceAll(string(content), "\t", "")
	}
	source := read("guide_test.go") + read("clock_test.go")
	source += read("guide_jobs_test.go") + read("../internal/program/outbox/jobs_test.go")
	source += read("../internal/server/embedded/asynq_test.go")
	guides := read("../docs/reference/go.md") + read("../docs/reference/outbox.md")
	guides += read("../docs/guides/river.md") + read("../docs/guides/asynq.md")
	blocks := regexp.MustCompile("(?s)```go(\n.*?)```").FindAllStringSubmatch(guides, -1)
	if len(blocks) == 0 {
		t.Error("the guide has no code")
	}
	for _, block := range blocks {
		isProgram, isRivers := strings.HasPrefix(block[1], "\npackage main"), strings.Contains(block[1], "river.")
		if !isProgram && !isRivers && !strings.Contains(source, block[1]) {
			t.Errorf("the guide has code that this file lacks:%s", block[1])
		}
	}
}
