package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
)

const (
	// clockError is the maximum difference between the clocks of two processes.
	clockError = 20 * time.Millisecond
	// standstill is more than the time between the balancer's decision and the start of
	// a worker's handler. It includes the longest SIGSTOP and delays on a busy machine.
	standstill = 10 * time.Second
)

// check waits for the outcomes of all acknowledged tasks, and fails the test if the
// balancer at address has broken a promise. Workers must be running, and no clients. If
// check runs again after a restart, it also compares the outcomes with those of the
// first run.
func (m *model) check(t *testing.T, address string) {
	t.Helper()
	asker, err := client.Dial(address, client.WithConnectTimeout(testkit.Patience))
	if err != nil {
		t.Fatal(err)
	}
	defer asker.Close()
	infos := m.outcomes(t, asker)
	var events map[string][]event
	if m.journals != "" {
		events = readJournals(t, m.journals)
	}
	for id, info := range infos {
		p := m.tasks[id]
		for _, err := range []error{
			m.sees(info), p.checkOutcome(&info), p.checkTimes(&info), p.checkAttempts(&info), m.checkBans(&info),
		} {
			if err != nil {
				t.Errorf("%s %v\n%s\n%s", id, err, p.describe(), timeline(&info, nil))
			}
		}
		if m.journals == "" {
			continue
		}
		if err := p.checkExecutions(&info, events[id]); err != nil {
			t.Errorf("%s %v\n%s\n%s", id, err, p.describe(), timeline(&info, events[id]))
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.Patience)
	defer cancel()
	m.checkList(ctx, t, asker, infos)
}

// outcomes waits for all tasks and returns those that the balancer still stores.
func (m *model) outcomes(t *testing.T, asker *client.Client) map[string]client.TaskInfo {
	t.Helper()
	infos := map[string]client.TaskInfo{}
	for id, p := range m.tasks {
		ctx, cancel := context.WithTimeout(t.Context(), 2*testkit.Patience)
		info, err := asker.Get(ctx, id)
		if err == nil && !final(info.State) {
			_, _ = asker.Wait(ctx, id)
			info, err = asker.Get(ctx, id)
		}
		if err == nil && info.ResultBlob != nil { // Get leaves it there
			var out client.Outcome
			out, err = asker.Wait(ctx, id)
			info.Result = out.Result
		}
		late := ctx.Err() != nil
		cancel()
		if late {
			x, err := asker.Explain(t.Context(), id)
			t.Fatalf("task %s (%s) has no outcome: %+v, %v", id, p.Behavior, x, err)
		}
		if err == nil {
			if p.Retention > 0 && time.Now().After(info.ForgetAt.Add(standstill)) {
				t.Errorf("task %s is still there, %v after its retention", id, time.Since(info.ForgetAt))
			}
			if p.forgotten {
				t.Errorf("task %s was forgotten and is back: %s", id, describe(info))
			}
			infos[id] = info
			continue
		}
		if reasonOf(err) != "TASK_NOT_FOUND" {
			t.Fatalf("task %s: %v", id, err)
		}
		// It must not be deleted before its retention has passed.
		if p.forgotten = true; p.acked && (p.Retention == 0 || time.Since(p.sent.Add(p.Delay)) < p.Retention && !p.mayCancel) {
			t.Errorf("task %s (%s) was acknowledged and is lost; last seen: %s", id, p.Behavior, p.outcome)
		}
	}
	return infos
}

// checkOutcome compares a task's outcome with its handler's behaviour.
func (p *promise) checkOutcome(i *client.TaskInfo) error {
	reason := reasonOf(i.Err)
	var right bool
	switch i.State {
	case client.Succeeded:
		right = string(i.Result) == p.sum() && p.Behavior != asksAlways && p.Behavior != fails && p.Behavior != panics && p.Behavior != killsWorkers
	case client.Cancelled:
		right = p.mayCancel
	case client.Expired:
		right = p.TTL > 0 && i.Finished.After(i.ExpireAt.Add(-time.Second)) // a worker's clock may be ahead
	case client.Failed:
		switch p.Behavior {
		case asksAlways:
			right = (reason == reasonAgain || p.Function == commandFunction && reason == "EXIT_STATUS") && i.FailedAttempts == i.MaxAttempts
		case fails:
			right = reason == reasonRefused || p.Function == commandFunction && reason == "EXIT_STATUS"
		case panics:
			right = reason == "PANIC"
		case hangs: // a suspended worker exceeds the time limit too
			right = reason == "ATTEMPT_TIMEOUT" && i.FailedAttempts == i.MaxAttempts
		case killsWorkers:
			right = reason == "WORKER_LOST" && i.LostAttempts >= maxLost
		}
	}
	if !right {
		return errors.New("wrong outcome")
	}
	if !p.cancelled.IsZero() && i.State != client.Cancelled {
		return errors.New("it was cancelled")
	}
	if i.Finished.Before(p.retried.Add(-clockError)) {
		return errors.New("an acknowledged retry is lost")
	}
	return nil
}

// checkTimes checks that each attempt is within the period in which the task may run.
func (p *promise) checkTimes(i *client.TaskInfo) error {
	if p.Delay > 0 && p.retries == 0 && i.RunAt.Before(p.sent.Add(p.Delay-clockError)) {
		return fmt.Errorf("it may run after %v, want no sooner than after %v", i.RunAt.Sub(p.sent), p.Delay)
	}
	for _, a := range i.Attempts {
		switch {
		case p.retries == 0 && a.Started.Before(i.RunAt):
			return fmt.Errorf("attempt %d began %v too early", a.Number, i.RunAt.Sub(a.Started))
		case p.retries == 0 && a.Started.After(i.ExpireAt):
			return fmt.Errorf("attempt %d began %v after the task's end", a.Number, a.Started.Sub(i.ExpireAt))
		case !p.cancelled.IsZero() && a.Started.After(p.cancelled.Add(clockError)):
			return fmt.Errorf("attempt %d began after the task was cancelled", a.Number)
		}
	}
	return nil
}

// checkAttempts checks that every attempt except the successful one has a reason.
func (p *promise) checkAttempts(i *client.TaskInfo) error {
	results, lost := 0, 0
	for n, a := range i.Attempts {
		if a.Number != n+1 {
			return fmt.Errorf("attempt %d is in the place of attempt %d", a.Number, n+1)
		}
		if a.Ended.Before(a.Started) {
			return fmt.Errorf("attempt %d has no end", a.Number)
		}
		switch reason := reasonOf(a.Err); reason {
		case "":
			results++
		case "WORKER_LOST":
			lost++
		case "ATTEMPT_TIMEOUT":
			if p.AttemptTimeout == 0 {
				return fmt.Errorf("attempt %d has timed out without a limit", a.Number)
			}
		case "PEER_LOST":
			if !atPeer(a) {
				return fmt.Errorf("attempt %d was lost with another balancer that did not have it", a.Number)
			}
		case "CANCELLED", "SUPERSEDED", "DEADLINE":
			// The attempt was returned by a worker that had to stop, or it ended with
			// the task.
		default:
			if n+1 < len(i.Attempts) && p.retries == 0 && p.Behavior != asksAlways && p.Behavior != asksTwice {
				return fmt.Errorf("there is an attempt after %d, which has failed: %s", a.Number, reason)
			}
		}
	}
	if want := i.State == client.Succeeded; results > 1 || want != (results == 1) {
		return fmt.Errorf("%d attempts brought a result", results)
	}
	if p.retries == 0 && lost != i.LostAttempts {
		return fmt.Errorf("%d attempts were lost, and lost_attempts is %d", lost, i.LostAttempts)
	}
	return nil
}

// atPeer reports whether another balancer had an attempt, and never named its worker.
func atPeer(a client.Attempt) bool { return strings.Contains(a.WorkerID, ":") }

func (m *model) checkBans(i *client.TaskInfo) error {
	for _, b := range m.bans {
		for _, a := range i.Attempts {
			if (b.function == i.Function || b.workerID == a.WorkerID) && a.Started.After(b.from.Add(clockError)) && a.Started.Before(b.to) {
				return fmt.Errorf("attempt %d began at %v in spite of %+v", a.Number, a.Started, b)
			}
		}
	}
	return nil
}

// checkExecutions compares the balancer's record with the workers' journals.
func (p *promise) checkExecutions(i *client.TaskInfo, events []event) error {
	started, ended := map[int]event{}, map[int]event{}
	for _, e := range events {
		if e.Attempt < 1 || e.Attempt > len(i.Attempts) {
			return fmt.Errorf("worker %s ran attempt %d, which the balancer does not know", e.WorkerID, e.Attempt)
		}
		a := i.Attempts[e.Attempt-1]
		if e.Ended {
			ended[e.Attempt] = e
			continue
		}
		if before, twice := started[e.Attempt]; twice {
			return fmt.Errorf("attempt %d ran twice: by %s and by %s", e.Attempt, before.WorkerID, e.WorkerID)
		}
		started[e.Attempt] = e
		switch {
		case a.WorkerID != e.WorkerID && !atPeer(a):
			return fmt.Errorf("attempt %d ran at %s, and the balancer says at %s", e.Attempt, e.WorkerID, a.WorkerID)
		case e.At.Before(a.Started.Add(-clockError)):
			return fmt.Errorf("attempt %d ran before it was given out", e.Attempt)
		case e.At.After(a.Ended.Add(standstill)):
			return fmt.Errorf("attempt %d ran %v after its end", e.Attempt, e.At.Sub(a.Ended))
		}
	}
	for _, a := range i.Attempts {
		end, ran := ended[a.Number]
		switch reason := reasonOf(a.Err); reason {
		case "WORKER_LOST", "PEER_LOST", "ATTEMPT_TIMEOUT", "CANCELLED", "SUPERSEDED", "DEADLINE":
		case "":
			if !ran || end.Error != "" {
				return fmt.Errorf("attempt %d brought a result that no worker has", a.Number)
			}
		case "PANIC":
			if !ran {
				return fmt.Errorf("attempt %d has failed, and no worker ran it", a.Number)
			}
		default:
			if !ran || end.Error == "" {
				return fmt.Errorf("attempt %d has failed, and at the worker it has not", a.Number)
			}
		}
	}
	return nil
}

// checkList checks that each stored task is listed once, and no others.
func (m *model) checkList(ctx context.Context, t *testing.T, asker *client.Client, infos map[string]client.TaskInfo) {
	t.Helper()
	listed := map[string]bool{}
	for info, err := range asker.List(ctx, client.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		if listed[info.ID] {
			t.Errorf("task %s is listed twice", info.ID)
		}
		listed[info.ID] = true
		if m.tasks[info.ID] == nil && !m.partial {
			t.Errorf("task %s is listed, and no client has sent it", info.ID)
		}
	}
	for id := range infos {
		if !listed[id] && m.tasks[id].Retention == 0 {
			t.Errorf("task %s is not listed", id)
		}
	}
}
