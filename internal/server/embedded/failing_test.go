//go:build unix

package embedded_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"testing"

	"reparto"
	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestFailingWorker_AvoidedOrNot_IsNamedAtEveryDoor(t *testing.T) {
	for _, c := range []struct {
		off    bool
		failed int // of 40 calls
		share  string
	}{{false, 8, "get fewer tasks"}, {true, 20, "are not passed over"}} {
		o := reparto.Options{Store: "memory:", Listen: testkit.FreePort(t), NoFailingWorkerAvoidance: c.off}
		b, log := startWithLog(t, o)
		for _, id := range []string{"broken", "sound"} {
			handlers := worker.Handlers{"ocr": func(context.Context, worker.Task) ([]byte, error) {
				if id == "broken" {
					return nil, errors.New("a data file is missing")
				}
				return nil, nil
			}}
			testkit.Background(t, func(ctx context.Context) error { return b.Work(ctx, handlers, worker.Options{ID: id}) })
			log.WaitFor(t, `worker registered" worker_id=`+id)
		}
		job, err := b.Client().Enqueue(patient(t), client.DurableTask{Function: "ocr", MaxAttempts: 1})
		check(t, err)
		if _, err := b.Client().Wait(patient(t), job); err == nil {
			t.Fatal("the first worker did not get the first task")
		}
		for range 39 {
			_, _ = b.Client().Submit(patient(t), client.Task{Function: "ocr"}) // the balancer counts the errors
		}

		command := func(args ...string) string {
			args = append(args, "--balancer", o.Listen)
			out, err := exec.CommandContext(t.Context(), binaries.Path(t, "client"), args...).Output()
			check(t, err)
			return string(out)
		}
		page := func(h http.Handler, path string) string {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			return w.Body.String()
		}
		log.WaitFor(t, "worker is failing")
		for _, door := range []struct{ got, want string }{
			{log.String(), fmt.Sprint("worker_id=broken function=ocr .* reason=HANDLER_ERROR passed_over=", !c.off)},
			{command("workers"), fmt.Sprintf(`broken .* failing +\S+ +%d +%[1]d .*\nsound .* ready +\S+ +\d+ +0 `, c.failed)},
			{command("workers", "--output", "json"), `"failing_functions":\["ocr"\]`},
			{command("explain", job), `in\sa\srow:\sbroken\.\sThey\s` + c.share},
			{page(b.Console("/"), "/"), `broken is failing: five or more tasks of ocr in a row`},
			{page(b.Console("/"), "/workers"), `>failing<`},
			{page(b.Metrics(), "/"), `\nreparto_failing_workers 1\n`},
			{page(b.Metrics(), "/"), `\nreparto_worker_failing\{function="ocr",worker_id="broken"\} 1\n#`},
		} {
			if !regexp.MustCompile(door.want).MatchString(door.got) {
				t.Errorf("off: %v: want %s in:\n%.2000s", c.off, door.want, door.got)
			}
		}
	}
}
