package task

// Bounds of one call of a store, so that a slow store ends it within the time limit.
const (
	// PageBytes is the size of attempts with which a page of unfinished tasks ends.
	PageBytes = 8 << 20
	// WriteCost is the Change.Cost with which a write ends.
	WriteCost = 16 << 20
	// rowCost is the cost of a change, or of a note, apart from its data.
	rowCost = 1 << 10
)

// FailureBytes returns the size of the messages and stacks of the task's attempts.
func (r *Record) FailureBytes() (n int) {
	for i := range r.Attempts {
		if f := r.Attempts[i].Failure; f != nil {
			n += len(f.Message) + len(f.Stack)
		}
	}
	return n
}

// Cost estimates how many bytes a store writes for the change. That includes stored data, which a store
// may move when the task ends or is retried.
func (c *Change) Cost() int {
	n := rowCost*(1+len(c.Notes)) + NoteBytes(c.Notes)
	if c.Setting != nil {
		n += len(c.Setting.Body)
	}
	if c.Callback != nil {
		n += rowCost + len(c.Callback.Payload)
	}
	r := c.Record
	if r == nil {
		return n
	}
	payload := len(r.Payload)
	if r.State.Terminal() || c.Was.Terminal() {
		if r.Blob == nil {
			payload = max(payload, r.PayloadBytes)
		}
		if r.HasNotes() {
			n += MovedNoteBytes
		}
	}
	return n + payload + MetadataBytes(r.Metadata) + r.FailureBytes() + len(r.Outcome.Result)
}
