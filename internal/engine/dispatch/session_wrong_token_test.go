package dispatch

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestResults_WithoutTheirToken_WarnOnceAMinute(t *testing.T) {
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
			time.Sleep(wrongTokenPause)
		}
		answerTwice(0, 1, 1)
		answerTwice(0, 2, 1)
		answerTwice(^a.Token, 3, 1)
		const rounded = "has rounded the token"
		if strings.Contains(log.String(), rounded) {
			t.Errorf("the log blames rounding:\n%s", &log)
		}
		answerTwice(a.Token^1, 4, 1)
		if float64(a.Token^1) == float64(a.Token) && !strings.Contains(log.String(), rounded) {
			t.Errorf("the log does not name the rounding:\n%s", &log)
		}
		answerTwice(a.Token, 4, 0) // the second is a repeat
		answerTwice(a.Token, 4, 0) // both are late
	})
}
