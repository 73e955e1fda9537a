package commands

import (
	"context"
	"slices"
	"sync"

	"reparto/client"
	"reparto/gen/reason"
)

// A listing has no attempts, so each error of an unfinished task costs a call.
const (
	maxRetriedRows = 1000
	parallelReads  = 8
)

// retriedRows are the rows of list whose tasks may be being retried.
type retriedRows []retriedRow

type retriedRow struct {
	id      string
	message *string // its cell
}

func (r *retriedRows) add(t *client.TaskInfo, message *string) {
	hasEndedAttempt := t.FailedAttempts > 0 || t.Attempt > 0 && t.State != client.Running
	if hasEndedAttempt && t.Finished.IsZero() && *message == "" {
		*r = append(*r, retriedRow{t.ID, message})
	}
}

// fill writes the errors into the cells. It skips a task that can't be read, which may have been deleted.
func (r *retriedRows) fill(ctx context.Context, c *caller) {
	rows := *r
	if len(rows) > maxRetriedRows {
		rows = rows[:maxRetriedRows]
		c.notef("only the first %d unfinished tasks with attempts show their errors", maxRetriedRows)
	}
	ctx, cancel := context.WithTimeout(ctx, terminalSearchTime)
	defer cancel()
	var readers sync.WaitGroup
	for part := range slices.Chunk(rows, len(rows)/parallelReads+1) {
		readers.Go(func() {
			for _, row := range part {
				if t, err := c.client.Get(ctx, row.id); err == nil {
					*row.message = c.short(lastError(t.Attempts), 60)
				}
			}
		})
	}
	readers.Wait()
}

// lastError returns the error of the last attempt that has ended, or of the step that has backed off in it.
func lastError(attempts []client.Attempt) string {
	for _, a := range slices.Backward(attempts) {
		if a.Err == nil {
			continue
		}
		if text := failedTry(a.Err); text != "" {
			return text
		}
		if why := reason.Reason(failureOf(a.Err).Reason); why == reason.Suspended || why == reason.Snoozed {
			break
		}
		return a.Err.Error()
	}
	return ""
}
