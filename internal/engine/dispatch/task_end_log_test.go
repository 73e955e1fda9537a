package dispatch

import (
	"bytes"
	"log/slog"
	"regexp"
	"testing"
	"testing/synctest"

	"reparto/internal/core/task"
)

func TestEndLog_CallsChildrenAndDependents_GetTheirOwnAdvice(t *testing.T) {
	var logged bytes.Buffer
	withRun(t, Options{Log: slog.New(slog.NewTextHandler(&logged, nil))}, func(t *testing.T, w *stepper) {
		w.start("child")
		detached := childSave("detached", "detached")
		detached.Children[0].Detach = true
		w.save(detached)
		call := dependent("call")
		call.Durable.Submitted = true
		enqueueGraph(t, w.d, call, dependent("job"), dependent("after-job", "job"))
		enqueueGraph(t, w.d, dependent("unwanted"), dependent("second", "unwanted"), dependent("third", "second"))
		if _, err := w.d.CancelTask(t.Context(), "unwanted"); err != nil {
			t.Fatal(err)
		}
		for _, function := range []string{"call", "child", "detached", "job"} {
			ses, err := w.d.attach(Registration{Slots: 1, Functions: []string{function}})
			if err != nil {
				t.Fatal(err)
			}
			a := next(t, ses).Assign[0]
			ses.Results([]Result{{TaskID: a.TaskID, Token: a.Token, Failure: &task.Failure{Reason: "HANDLER_ERROR"}}})
			synctest.Wait()
		}
	})
	const retry, calledOff = `WARN.* retry the tasks`, `INFO.* do="nothing, unless`
	for function, want := range map[string]string{
		"job": retry, "after-job": retry, "detached": retry,
		"child":  `WARN.* do="nothing, if their parents handle`,
		"second": calledOff, "third": calledOff,
		"call": "^$", "unwanted": "^$",
	} {
		line := regexp.MustCompile(`.* function=` + function + ` .* do=.*`).FindString(logged.String())
		if !regexp.MustCompile(want).MatchString(line) {
			t.Errorf("%s: got the line %q, want %s", function, line, want)
		}
	}
}
