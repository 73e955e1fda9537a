package task

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strings"
	"time"
)

// The ID of a child has the beginning of its first ancestor's ID, childMark, a hash of its parent's ID,
// a dash, and a hash of the rest:
//
//	order-7@child-5f1c09a2b7e4-90d3a6c41e8b7f25
//
// So the children of a task are a range of IDs, and stores need no index to find or to skip them. The
// PostgreSQL store has this form in SQL too.
const (
	childMark = "@child-"
	// childSuffixLen is the length of a child's ID from childMark on.
	childSuffixLen = len(childMark) + parentDigits + 1 + nameDigits

	parentDigits, nameDigits = 12, 16
)

// ChildID returns the ID of a parent's child of this name; see Parent. Clients can't choose such an ID.
func ChildID(parentID string, enqueued time.Time, name string) string {
	return ChildPrefix(parentID) + hashDigits(fmt.Appendf(nil, "%s %d %s", parentID, enqueued.UnixNano(), name), nameDigits)
}

// ChildID returns the ID of a new child of this name. parentID is that of the run's task, and Origin must be set.
func (r Run) ChildID(parentID, name string) string {
	if r.Rewinds > 0 { // a name has no control character, so this is no other name
		name = fmt.Sprintf("%s\n%d", name, r.Rewinds)
	}
	return ChildID(parentID, r.Origin, name)
}

// ChildDigest identifies what a child is started with. Input.digest in task.proto defines it.
func ChildDigest(function string, payload []byte) uint64 {
	h := sha256.New()
	h.Write(append([]byte(function), 0))
	h.Write(payload)
	return binary.BigEndian.Uint64(h.Sum(nil))
}

// ChildPrefix returns what the IDs of a task's children begin with. Those of their callbacks may too.
func ChildPrefix(parentID string) string {
	return Family(parentID) + childMark + hashDigits([]byte(parentID), parentDigits) + "-"
}

// Family returns the beginning that a task's ID shares with those of its ancestors, its descendants and their callbacks.
func Family(id string) string {
	head, _, _ := strings.Cut(id, "@")
	return head[:min(len(head), MaxIDLen-childSuffixLen)]
}

// IsChildID reports whether id has the form of a result of ChildID.
func IsChildID(id string) bool {
	suffix := id[max(len(id)-childSuffixLen, 0):]
	return len(suffix) == childSuffixLen && strings.HasPrefix(suffix, childMark) && suffix[len(childMark)+parentDigits] == '-' &&
		strings.TrimLeft(suffix[len(childMark):], "0123456789abcdef-") == ""
}

func hashDigits(b []byte, n int) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:n/2])
}
