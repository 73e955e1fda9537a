package console

import (
	"cmp"
	"fmt"
	"strings"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/runs"
)

// stateData is the data of the template "state": a state is a word and a sign, so that its
// colour is not needed.
type stateData struct{ Class, Icon, Name string }

// stateLooks has the sign of each state, and the key of its word for several tasks. The state itself is
// the key for one.
var stateLooks = map[runs.State]struct{ icon, many string }{
	"SCHEDULED": {"◷", "Scheduled"}, "QUEUED": {"⋯", "Queued"}, "RUNNING": {"▶", "Running"}, "SUCCEEDED": {"✓", "Succeeded"},
	"FAILED": {"✗", "Failed"}, "CANCELLED": {"⊘", "Cancelled"}, "EXPIRED": {"⊗", "Expired"},
	"WAITING": {"◷", "WAITING"}, "UNANSWERED": {"✎", "UNANSWERED"}, "MISSING": {"–", "MISSING"}, "UNREAD": {"?", "UNREAD"},
}

func (p *page) state(s pb.TaskState) stateData { return p.stateOf(&pb.Task{State: s}) }

// stateOf is the state of a task, which says if it waits for other tasks or an answer.
func (p *page) stateOf(t *pb.Task) stateData { return p.runState(runs.StateOf(t, p.now())) }

func (lc locale) runState(s runs.State) stateData {
	return stateData{strings.ToLower(string(s)), stateLooks[s].icon, cmp.Or(lc.T[string(s)], string(s))}
}

// handledState is the state of a task that has failed or expired, and whose parent has gone on. It is not red.
func (lc locale) handledState(s runs.State) stateData {
	state := lc.runState(s)
	state.Class, state.Name = "handled", fmt.Sprintf(lc.T["Handled"], state.Name)
	return state
}

// counts returns states with their numbers of tasks, such as "3 failed".
func (lc locale) counts(counts []runs.Count) (all []stateData) {
	for _, c := range counts {
		s := lc.runState(c.State)
		if c.Tasks > 1 {
			s.Name = strings.ToLower(lc.T[stateLooks[c.State].many])
		}
		s.Name = lc.number(int64(c.Tasks)) + " " + s.Name
		all = append(all, s)
	}
	return all
}
