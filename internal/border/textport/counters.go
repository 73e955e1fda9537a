package textport

import "sync/atomic"

// Counters holds the counts of an adapter since Listen.
type Counters struct {
	// ClientConnections and WorkerConnections count accepted connections. OpenClients
	// and OpenWorkers are the numbers of open ones.
	ClientConnections, WorkerConnections uint64
	OpenClients, OpenWorkers             int64
	// Refused counts connections that were closed at once because of MaxConnections.
	Refused uint64
	// Registrations counts REGISTER lines that were answered with ACK.
	Registrations uint64
	// Tasks counts submitted TASK lines. Results counts the answers to them, including
	// errors. Errors counts the answers that begin with "ERROR: ".
	Tasks, Results, Errors uint64
	// Undelivered counts tasks without a RESULT because their client disconnected.
	Undelivered uint64
	// Assignments counts ASSIGN_TASK lines sent. Answers counts TASK_RESULT lines that
	// matched one. Abandoned counts assignments that were returned to the balancer
	// without an answer.
	Assignments, Answers, Abandoned uint64
	// Malformed counts lines that could not be parsed or were not allowed at that
	// point.
	Malformed uint64
	// Stray counts TASK_RESULT lines for a task that the worker did not have.
	Stray uint64
	// Overlong counts connections closed because a line exceeded MaxLine, Slow those
	// closed because a message was incomplete after MessageTimeout, and Blocked those
	// closed because a write took longer than WriteTimeout.
	Overlong, Slow, Blocked uint64
	// TimedOut counts text workers that were disconnected after WorkerTaskTimeout.
	TimedOut uint64
}

// counters holds the live values of Counters.
type counters struct {
	clientConnections, workerConnections atomic.Uint64
	openClients, openWorkers             atomic.Int64
	refused, registrations               atomic.Uint64
	tasks, results, errors, undelivered  atomic.Uint64
	assignments, answers, abandoned      atomic.Uint64
	malformed, stray                     atomic.Uint64
	overlong, slow, blocked, timedOut    atomic.Uint64
}

func (c *counters) snapshot() Counters {
	return Counters{
		ClientConnections: c.clientConnections.Load(), WorkerConnections: c.workerConnections.Load(),
		OpenClients: c.openClients.Load(), OpenWorkers: c.openWorkers.Load(),
		Refused: c.refused.Load(), Registrations: c.registrations.Load(),
		Tasks: c.tasks.Load(), Results: c.results.Load(), Errors: c.errors.Load(), Undelivered: c.undelivered.Load(),
		Assignments: c.assignments.Load(), Answers: c.answers.Load(), Abandoned: c.abandoned.Load(),
		Malformed: c.malformed.Load(), Stray: c.stray.Load(),
		Overlong: c.overlong.Load(), Slow: c.slow.Load(), Blocked: c.blocked.Load(), TimedOut: c.timedOut.Load(),
	}
}
