package balance

import (
	"fmt"

	"reparto/internal/core/task"
)

// Registration is the data that a worker sends when it joins.
type Registration struct {
	WorkerID  string
	SessionID string
	Functions []string
	Slots     int
	Labels    map[string]string
	Build     string
	Address   string
	// Principal is the authenticated identity of the worker; empty without
	// authentication.
	Principal string
	// RegistrationID identifies the worker's process, and this registration of it.
	RegistrationID RegistrationID
	// Running lists the assignments of earlier sessions that the worker still has.
	Running []Claim
	// MaxPayload is the largest payload that the worker accepts, in bytes; 0: any.
	MaxPayload int
	// LargeMessages says that the worker receives messages of any size. State considers only MaxPayload.
	LargeMessages bool
	// Text says that the worker uses the text protocol.
	Text bool
	// InProcess says that the worker ends with the balancer's process.
	InProcess bool
	// Blobs says that the worker can get payloads from the blob store, of up to MaxBlob
	// bytes; 0: any. State considers only MaxPayload.
	Blobs   bool
	MaxBlob int
	// Notes says that the worker takes inputs; see task.Task.NeedsInputs.
	Notes bool
	// Saves says that the worker can run a task with task.Task.HasSaves. It needs Notes.
	Saves bool
	// Pages says that the worker can run a task that is task.Task.Paged. It needs Saves.
	Pages bool
	// Repeats says that the worker reports failed steps, and can apply a task.Repeat. It needs Saves.
	Repeats bool
	// Relays says that the worker takes calls with task.Task.Relayed. A remote session never does.
	Relays bool
	// StopsElsewhere says that the worker stops and answers assignments of its other sessions.
	StopsElsewhere bool
	// NoPrefetch says that the worker begins each assignment at once.
	NoPrefetch bool
	// Liveness says how the worker shows that it is alive, until its first heartbeat.
	Liveness Liveness
	// Forwards says that the worker passes the calls of its functions on to HTTP servers.
	Forwards bool
	// Tag is the task.Task.WorkerTag of the tasks that only this worker may run; empty: there are none. A remote session
	// with a Tag stands for that one worker.
	Tag string
	// Node is the name of the balancer that offers these slots, for a remote session;
	// empty for a worker. Slots is then how many it has free beside Running, and may be 0.
	Node string
	// SharedFate is the Options.SharedFate of the workers' balancer. Set it only for a remote session.
	SharedFate bool
	// Repeatable lists those of Functions that are gRPC methods and may run again after a loss.
	Repeatable []string
	// Exclusive lists those of Functions whose retries wait until the earlier handler has ended; see
	// attempt_overdue.go.
	Exclusive []string
}

// Liveness is how the death of a worker is noticed.
type Liveness uint8

// The kinds of Liveness.
const (
	// ByHeartbeats ends the session of a worker that is silent.
	ByHeartbeats Liveness = iota
	// ByTransport leaves that to the connection, which breaks if its pings are not answered.
	ByTransport
	// ByProxy is ByTransport behind a proxy that probes by TCP's keepalive, which needs an idle connection.
	ByProxy
)

// Claim is an assignment of an earlier session.
type Claim struct {
	TaskID  string
	Attempt int
	Token   uint64
	// Finished says that the task has finished and its result follows; it takes no slot.
	Finished bool
	// Unwanted says that the worker must not continue the task: the claim is cancelled,
	// and an output that still arrives is treated as a late one.
	Unwanted bool
}

// maxClaims is how many assignments of earlier sessions a worker may claim.
const maxClaims = 2 * task.MaxSlots

// Check returns a *task.InvalidError unless Join can accept the registration.
func (r *Registration) Check() error {
	if err := task.CheckWorkerID(r.WorkerID); err != nil {
		return err
	}
	if n := len(r.Functions); n == 0 || n > task.MaxWorkerFuncs {
		return invalid("functions", "has %d names; offer 1 to %d functions", n, task.MaxWorkerFuncs)
	}
	seen := make(map[string]bool, len(r.Functions))
	for _, name := range r.Functions {
		if err := task.CheckFunction(name); err != nil {
			return &task.InvalidError{Field: "functions", Problem: err.Error()}
		}
		if seen[name] {
			return invalid("functions", "names %q twice", name)
		}
		seen[name] = true
	}
	if err := checkSubset("repeatable_functions", r.Repeatable, seen); err != nil {
		return err
	}
	if err := checkSubset("exclusive_functions", r.Exclusive, seen); err != nil {
		return err
	}
	if r.Node == "" && (r.Slots < 1 || r.Slots > task.MaxSlots) || r.Slots < 0 {
		return invalid("slots", "is %d; offer 1 to %d slots", r.Slots, task.MaxSlots)
	}
	if r.Node == "" && len(r.Running) > maxClaims {
		return invalid("running", "lists %d tasks; at most %d are allowed", len(r.Running), maxClaims)
	}
	if r.MaxPayload < 0 {
		return invalid("max_payload_bytes", "is %d; give a number of bytes, or 0 for the balancer's limit",
			r.MaxPayload)
	}
	running := 0
	for i := range r.Running {
		if err := task.CheckID(r.Running[i].TaskID); err != nil {
			return invalid("running", "entry %d: %v", i, err)
		}
		if !r.Running[i].Finished {
			running++
		}
	}
	if running > r.Slots && r.Node == "" {
		return invalid("running", "lists %d tasks that run, more than the %d slots", running, r.Slots)
	}
	if err := task.CheckText("build", r.Build, task.MaxBuild); err != nil {
		return err
	}
	return task.CheckMetadata("labels", r.Labels)
}

// checkSubset returns an error unless each name is one of the functions, and occurs once.
func checkSubset(field string, names []string, functions map[string]bool) error {
	seen := make(map[string]bool, len(names))
	for _, name := range names {
		if !functions[name] || seen[name] {
			return invalid(field, "names %.128q, which is not in functions, or names it twice", name)
		}
		seen[name] = true
	}
	return nil
}

func invalid(field, problem string, args ...any) error {
	return &task.InvalidError{Field: field, Problem: fmt.Sprintf(problem, args...)}
}
