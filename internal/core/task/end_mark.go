package task

import (
	"fmt"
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
	// ParentID names the parent. If ForChildren is set it has ended itself, and otherwise some of its children have.
	ParentID    string
	ForChildren bool
}

const forParent, forChildren = "parent", "children"

// Name returns the name of the mark. Those of one Writer ascend with Write.
func (e End) Name() string {
	addressee := forParent
	if e.ForChildren {
		addressee = forChildren
	}
	return fmt.Sprintf("%s %016x %s %s", e.Writer, e.Write, addressee, e.ParentID)
}

// ParseEnd returns the content of a mark, without Write; false if it is damaged.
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
