package dispatch

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestResults_WithoutToken_WarnOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		d := open(t, Options{Heartbeat: time.Hour, SendLimit: time.Hour, Log: slog.New(slog.NewTextHandler(&log, nil))})
		ses := attach(t, d, "w", 1, "f")
		patient := newTask("f", "x")
		patient.Deadline = time.Now().Add(time.Hour)
		submit(t, d, newClient(), 1, patient)
		a := next(t, ses).Assign[0]
		answerTwice := func(token uint64, wantWarnings, wantRunning int) {
			t.Helper()
			r := Result{TaskID: a.TaskID, Attempt: a.Attempt, Token: token}
			ses.Results([]Result{r, r})
			synctest.Wait()
			warnings, running := strings.Count(log.String(), `slot stays occupied" worker_id=w`), d.Info().Running
			if warnings != wantWarnings || running != wantRunning {
				t.Fatalf("%d warnings, %d running; want %d, %d:\n%s",
					warnings, running, wantWarnings, wantRunning, &log)
			}
			time.Sleep(tokenlessPause)
		}
		answerTwice(0, 1, 1)
		answerTwice(0, 2, 1)
		answerTwice(a.Token, 2, 0) // the second is a repeat
		answerTwice(a.Token, 2, 0) // both are late
	})
}
