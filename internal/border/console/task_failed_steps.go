package console

import (
	"fmt"
	"html/template"

	pb "reparto/gen/reparto/v1"
)

// failedStepsData is the data of the template "failedSteps".
type failedStepsData struct {
	Rows []failedStepRow
	// Earlier says how many have no row; empty if all have.
	Earlier string
	// Keeps names those that a plain retry keeps. It is empty unless the page offers to repeat them.
	Keeps string
}

type failedStepRow struct {
	// Name is for the form, and Shown for people.
	Name, Shown, ErrorType, Message string
	Failed                          template.HTML
	Tries                           string
	Kept                            bool
}

func (d *taskData) offersPlainRetry() bool {
	return d.Changes && d.Retry && d.Run.repairable() && (d.Run.Again == nil || !d.Run.Again.NeedsName)
}

// failedSteps returns nil for a task without any.
func (lc locale) failedSteps(t *pb.Task, mayRetry bool) *failedStepsData {
	all := t.GetFailedSteps()
	if len(all) == 0 {
		return nil
	}
	d, earlier := &failedStepsData{}, max(len(all)-offeredNames, 0)
	if earlier > 0 {
		d.Earlier = fmt.Sprintf(lc.T["EarlierSteps"], lc.number(int64(earlier)))
	}
	for _, f := range all[earlier:] {
		d.Rows = append(d.Rows, failedStepRow{
			Name: f.GetName(), Shown: clean(f.GetName()), ErrorType: clean(f.GetErrorType()),
			Message: clean(withoutType(f.GetMessage(), f.GetErrorType())), Failed: moment(f.GetFailTime()), Kept: f.GetKept(),
			Tries: lc.counted(int64(f.GetTries()), "OneTry", "SoManyTries"),
		})
	}
	var kept []string
	for _, f := range all {
		if f.GetKept() {
			kept = append(kept, clean(f.GetName()))
		}
	}
	if mayRetry && len(kept) > 0 {
		d.Keeps = fmt.Sprintf(lc.T["RetryKeepsFailures"], lc.someNames(kept))
	}
	return d
}
