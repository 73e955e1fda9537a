package dispatch

import (
	"context"
	"slices"

	"reparto/internal/core/task"
)

// erasingStore is a Store that has the authorization of a stored call only while the call is unfinished.
type erasingStore struct {
	Store
	hasOlderPeer func() bool // see Options.HasOlderPeer; may be nil
}

// Write erases an authorization with the call's outcome, and stores it again when a repeat revives the call. It does
// not modify the changes.
func (s erasingStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	if !slices.ContainsFunc(changes, movesAuthorization) {
		return s.Store.Write(ctx, changes)
	}
	// For a repeat, a balancer of 0.13.0 would revive an erased call, and run it without its authorization.
	erases := s.hasOlderPeer == nil || !s.hasOlderPeer()
	changes = slices.Clone(changes)
	for i := range changes {
		c := &changes[i]
		c.ReplacesContent = movesAuthorization(*c)
		if c.ReplacesContent && erases {
			c.Record = new(*c.Record)
			c.Record.EraseAuthorization()
		}
	}
	return s.Store.Write(ctx, changes)
}

// movesAuthorization reports whether a change ends or revives a stored call that has an authorization.
func movesAuthorization(c task.Change) bool {
	r := c.Record
	if r == nil || !r.IsStoredCall() {
		return false
	}
	endsOrRevives := r.State.Terminal() || c.Was.Terminal()
	return endsOrRevives && task.HasAuthorization(r.Metadata)
}

// lacksCallContent reports whether a change ends a stored call whose payload and metadata are only in the store. The
// erasingStore needs both.
func lacksCallContent(c *task.Change) bool {
	r := c.Record
	if r == nil || c.New || !r.IsStoredCall() {
		return false
	}
	return r.State.Terminal() && r.Payload == nil && r.Metadata == nil
}

// authorizeRetry refuses the retry of a call that came with an authorization, unless a repeat of the call brings that
// again. It then gives r the authorization. repeat may be nil.
func authorizeRetry(r *task.Record, repeat *task.Task) error {
	if !r.CallsWithAuthorization() {
		return nil
	}
	if repeat == nil {
		return task.ErrAuthorizationErased
	}
	if !sameTask(r, repeat) { // the ID has been used anew
		return ErrIDConflict
	}
	r.RestoreAuthorization(repeat.Metadata)
	if r.Payload == nil { // the state would take the content for absent, and might read the erased metadata
		r.Payload = []byte{}
	}
	return nil
}
