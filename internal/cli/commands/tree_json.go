package commands

import (
	"reparto/internal/wire/runs"
)

// runObject is a run in JSON.
type runObject struct {
	ID         string       `json:"task_id"`
	Tasks      int          `json:"tasks"`
	States     []runs.Count `json:"states"`
	Incomplete bool         `json:"incomplete"`
	Rows       []rowObject  `json:"rows"`
}

// rowObject is a task, or one of its steps, signals or failed attempts.
type rowObject struct {
	Kind     runs.Kind      `json:"kind"`
	ID       string         `json:"task_id"`
	Function string         `json:"function"`
	Name     string         `json:"name"`
	Attempt  int            `json:"attempt"`
	State    runs.State     `json:"state"`
	After    []string       `json:"after"`
	Failure  *failureObject `json:"failure"`
	// CleanUp is that of a task, Signals are the names of those that a receive has taken, and Try is the number
	// of a step's try that runs.
	CleanUp bool     `json:"clean_up,omitempty"`
	Signals []string `json:"signals,omitempty"`
	Try     int32    `json:"try_number,omitempty"`
	// Tries and Kept are those of a failed step.
	Tries int32 `json:"tries,omitempty"`
	Kept  bool  `json:"kept,omitempty"`
	runs.Period
	Spans []runs.Span `json:"spans"`
	Rows  []rowObject `json:"rows"`
}

// rowObjects converts rows that are not folded.
func rowObjects(rows []*runs.Row) (all []rowObject) {
	for _, r := range rows {
		o := rowObject{Kind: r.Kind, Name: r.Name, Attempt: r.Number, State: r.State, Period: r.Period, Spans: r.Spans, Rows: rowObjects(r.Rows)}
		if n := r.Node; r.Kind == runs.TaskRow {
			o.ID, o.Function, o.Name, o.After = n.ID, n.Function, n.Name, idsOfNodes(n.After)
			o.CleanUp = n.CleanUp
		}
		o.Signals, o.Try = r.Signals, r.Try.GetTryNumber()
		o.Tries, o.Kept = r.Caught.GetTries(), r.Caught.GetKept()
		if f := r.Failure; f != nil {
			o.Failure = &failureObject{Reason: f.GetReason(), Message: f.GetMessage(), ErrorType: f.GetErrorType(), Step: f.GetStep()}
		}
		all = append(all, o)
	}
	return all
}
