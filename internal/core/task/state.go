package task

// State is where a task is in its life.
//
//	            ┌────────── retry / worker lost ─────────┐
//	            v                                        │
//	SCHEDULED ─> QUEUED ──────────> RUNNING ─────────────┤
//	 (backoff)     │                   │                 │
//	               │                   ├─> SUCCEEDED     │
//	               │                   ├─> FAILED  <── attempts used up
//	               └─> CANCELLED <─────┘
//	               └─> EXPIRED   <─────┘   (deadline passed)
//
// A task is SCHEDULED for any of its Waits, not only for a backoff. Add no state for a new
// kind of wait: released SDKs take an unknown one as final.
type State uint8

// The states of a task. The zero State is no state: the task does not exist.
const (
	None State = iota
	Scheduled
	Queued
	Running
	Succeeded
	Failed
	Cancelled
	Expired
)

var names = [...]string{"NONE", "SCHEDULED", "QUEUED", "RUNNING", "SUCCEEDED", "FAILED", "CANCELLED", "EXPIRED"}

func (s State) String() string {
	if int(s) < len(names) {
		return names[s]
	}
	return "STATE(?)"
}

// Terminal reports whether the state is final: the task has its outcome.
func (s State) Terminal() bool { return s >= Succeeded && s <= Expired }

// moves holds the legal transitions: for each state, a bit set of the next states.
// SCHEDULED may lead to SCHEDULED: a task that waited for its worker to reconnect then
// waits for its backoff. SCHEDULED and QUEUED may lead to every terminal state, since a
// late answer of an earlier attempt may end a task that waits for its next one.
var moves = [...]uint16{
	None:      1<<Queued | 1<<Scheduled,
	Scheduled: 1<<Scheduled | 1<<Queued | 1<<Running | terminal,
	Queued:    1<<Running | 1<<Scheduled | terminal,
	Running:   1<<Queued | 1<<Scheduled | terminal,
	Expired:   0,
}

const terminal = 1<<Succeeded | 1<<Failed | 1<<Cancelled | 1<<Expired

// MayBecome reports whether a task may move from this state to the next.
func (s State) MayBecome(next State) bool {
	return int(s) < len(moves) && moves[s]&(1<<next) != 0
}
