package classiclog

import (
	"crypto/rand"
	"encoding/hex"
	"strings"
)

// shortTaskIDLen is the length of the ids that the old client made: task_ and eight
// hexadecimal digits.
const shortTaskIDLen = len("task_01234567")

// NewTaskID returns a task id that the handler prints as the old client's, with eight
// hexadecimal digits. These are too few for an id that all clients share, so twenty-four
// more follow after a dot.
func NewTaskID() string {
	var b [16]byte
	rand.Read(b[:]) // never fails
	digits := hex.EncodeToString(b[:])
	return "task_" + digits[:8] + "." + digits[8:]
}

// ShortTaskID returns the part of an id of NewTaskID that is printed. It returns any
// other id as it is.
func ShortTaskID(id string) string {
	if len(id) != shortTaskIDLen+len(".")+24 || !strings.HasPrefix(id, "task_") || id[shortTaskIDLen] != '.' ||
		strings.Trim(id[len("task_"):], "0123456789abcdef.") != "" {
		return id
	}
	return id[:shortTaskIDLen]
}

// The adapter for the text protocol builds globally unique ids from the ids that its
// peers chose:
//
//	text.<run>.<connection>.<number>.<the client's own>
//	<the worker's own>@<remote>.<run>.<connection>
//
// The old programs printed the peers' ids.

// textTaskID returns the client's id if id was made by the adapter.
func textTaskID(id string) (own string, ok bool) {
	parts := strings.SplitN(id, ".", 5)
	if len(parts) < 5 || parts[0] != "text" || !isRun(parts[1]) || !isNumber(parts[2]) || !isNumber(parts[3]) {
		return "", false
	}
	return parts[4], true
}

// textWorkerID returns the worker's id if id was made by the adapter.
func textWorkerID(id string) (own string, ok bool) {
	own, tail, ok := strings.Cut(id, "@")
	parts := strings.Split(tail, ".")
	if n := len(parts); !ok || n < 3 || !isRun(parts[n-2]) || !isNumber(parts[n-1]) {
		return "", false
	}
	return own, true
}

// isRepeated reports whether the event is the balancer's copy of one that the adapter
// logs too. The adapter's event is the better one: its peer is the client or worker
// itself, while the balancer's peer is the adapter.
func (e event) isRepeated() bool {
	switch e.message {
	case "task received", "result sent":
		_, ok := textTaskID(e.get("task_id"))
		return ok
	case "task assigned", "result received", "worker connected", "worker registered", "worker left":
		_, ok := textWorkerID(e.get("worker_id"))
		return ok
	}
	return false
}

func isRun(s string) bool {
	return len(s) == 8 && strings.Trim(s, "0123456789abcdef") == ""
}

func isNumber(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}
