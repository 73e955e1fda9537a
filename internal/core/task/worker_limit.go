package task

// RaiseWorkerLimit is the advice for a payload that is larger than all workers of its function accept.
const RaiseWorkerLimit = "start a worker that accepts more " +
	"(reparto-worker --max-payload, MaxPayload in Go, max_payload in Python, maxPayload in TypeScript)"

// Oversized is a queued task with a larger payload than any worker of its function accepts.
type Oversized struct {
	TaskID      string // empty: there is no such task
	Bytes, Most int
}
