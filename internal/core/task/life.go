package task

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Life describes the time since the handler of a task last began again; see BEGINNING AGAIN in worker.proto. It is
// zero before that.
//
// The payload of a later life is a note. The task's record keeps the first, with which a repeated enqueue is compared.
type Life struct {
	// Number counts the lives before it.
	Number int32
	// After is the last attempt of these.
	After int32
	// PayloadBytes is the size of its payload, and Growth is by how much that exceeds the first one.
	PayloadBytes, Growth int32
	// Began is by the wall clock.
	Began time.Time
	// Mark is the value of PayloadMark for its payload; may be empty.
	Mark string
}

// Metadata returns the task's metadata with the mark of this life in place of that of the first payload. It does not
// modify first.
func (l Life) Metadata(first map[string]string) map[string]string {
	if l.Number == 0 || first[PayloadMark] == l.Mark {
		return first
	}
	metadata := map[string]string{}
	maps.Copy(metadata, first)
	delete(metadata, PayloadMark)
	if l.Mark != "" {
		metadata[PayloadMark] = l.Mark
	}
	if CheckMetadata("metadata", metadata) != nil { // it has no room
		return first
	}
	return metadata
}

// BeginAgain is a handler's request for a new Life.
type BeginAgain struct {
	Payload []byte
	Mark    string // see Life.Mark
	// Undelivered are the names of receives whose signals the handler has not got.
	Undelivered []string
}

// LifeEnded reports whether the parent, which has this Life.Number, has begun again since it started the child. To
// that child it has then succeeded, whatever its state. It accepts nil.
func (p *Parent) LifeEnded(present int32) bool { return p != nil && p.Life < present }

// LifeEnding returns the outcome of a parent for a child whose LifeEnded.
func LifeEnding(parentID string) *Ending {
	return (&Input{TaskID: parentID, State: Succeeded}).ending()
}

// BeginsLife reports whether the change stores that its task has begun again.
func (c *Change) BeginsLife() bool {
	return c.Record != nil && slices.ContainsFunc(c.Notes, func(n Note) bool { return n.IsPayload() })
}

// payloadFormat begins the note of a payload, which may be empty.
const payloadFormat = 1

// PayloadNote returns the note for Saves.Payload.
func PayloadNote(payload []byte) Note { return Note{"b", append([]byte{payloadFormat}, payload...)} }

// IsPayload reports whether the note is a result of PayloadNote.
func (n *Note) IsPayload() bool { return n.Name == "b" }

// PayloadNotes returns the query for Saves.Payload.
func PayloadNotes(taskID string) NoteQuery {
	return NoteQuery{TaskIDs: []string{taskID}, From: "b", Before: "c"}
}

// ParsePayload reads the notes of PayloadNotes, for a task that has begun again. The error is ErrDamagedNotes.
func ParsePayload(notes []Note) ([]byte, error) {
	saves, err := ParseSaves(notes)
	if err == nil && saves.Payload == nil {
		err = fmt.Errorf("%w: the store lacks the payload with which the task began again", ErrDamagedNotes)
	}
	return saves.Payload, err
}

// OutputStep returns the name under which readers get the output of a step. They discard what a step has sent when
// that begins again, so a step of a later life needs another name.
func (l Life) OutputStep(name string) string {
	if l.Number == 0 || name == "" {
		return name
	}
	return fmt.Sprint(name, "~life/", int64(l.Number)+1)
}
