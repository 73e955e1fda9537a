package task

import (
	"fmt"
	"hash/crc32"
	"strings"
)

// EndMark is the kind of an End. Such a mark has no body.
const EndMark SettingKind = 103

// End says that a task has ended, and that its relatives may not know since they are Run.Dormant. It is stored
// with the outcome, and deleted once these watch again.
type End struct {
	// Writer identifies the process, and Write counts its writes. So no name is used twice, and the children of one
	// parent that end in one write share a mark.
	Writer string
	Write  uint64
	// Queue is that of the task that has ended; see EndQueue.
	Queue uint32
	// ParentID names the parent. If ForChildren is set it has ended itself, and otherwise some of its children have.
	ParentID    string
	ForChildren bool
}

const forParent, forChildren = "parent", "children"

// EndQueue returns the End.Queue for the marks of a task. Queues take turns, so that many ends of one function don't
// delay those of another. The owners and keys of a function share 16 queues.
func (t *Task) EndQueue() uint32 {
	const keyBits = 4
	function, key := crc32.ChecksumIEEE([]byte(t.Function)), crc32.ChecksumIEEE([]byte(t.Owner+"\n"+t.Key))
	return function<<keyBits | key%(1<<keyBits)
}

// Name returns the name of the mark. Those of one Writer and Queue ascend with Write.
func (e End) Name() string {
	addressee := forParent
	if e.ForChildren {
		addressee = forChildren
	}
	return fmt.Sprintf("%s %08x%016x %s %s", e.Writer, e.Queue, e.Write, addressee, e.ParentID)
}

// ParseEnd returns the content of a mark, without Queue and Write; false if it is damaged.
func ParseEnd(name string) (_ End, ok bool) {
	parts := strings.Fields(name)
	if len(parts) != 4 {
		return End{}, false
	}
	return End{Writer: parts[0], ForChildren: parts[2] == forChildren, ParentID: parts[3]}, true
}

// NeedsParentsEnd reports whether the end of its parent would cancel or release the task.
func (t *Task) NeedsParentsEnd() bool {
	return t.EndsWithParent() || t.IsCleanUp() && t.Open() > 0
}

// IsCleanUp reports whether the task is a clean-up; see Parent.CleanUp.
func (t *Task) IsCleanUp() bool {
	p := t.Parent()
	return p != nil && p.CleanUp
}

// Dormant returns Run.Dormant.
func (t *Task) Dormant() bool {
	return t.Durable != nil && t.Durable.Run != nil && t.Durable.Run.Dormant
}
