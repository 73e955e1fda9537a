package file

import (
	"context"
	"io"
	"strings"
	"time"

	"reparto/internal/blob"
)

// Check implements blob.Store. Nothing but the balancer deletes objects here, so keep does not matter.
func (s *Store) Check(ctx context.Context, _ time.Duration) []blob.Problem {
	if err := s.Probe(ctx, 0); err != nil {
		return []blob.Problem{{Said: err.Error(), Do: "repair it, or use another directory"}}
	}
	return nil
}

// OnRefusal implements blob.Receiver.
func (s *Store) OnRefusal(report func(size int64)) { s.refused = report }

// Probe implements blob.Store. It looks for the room of one part, and writes, reads and deletes a small object.
func (s *Store) Probe(ctx context.Context, size int64) error {
	if !s.hasRoom(min(size, blob.PartSize)) {
		return s.explain(errNoRoom)
	}
	o, _ := blob.Describe(strings.NewReader("reparto"))
	o.Key = blob.NewKey(time.Now(), "doctor")
	err := s.explain(s.receive(strings.NewReader("reparto"), grant{key: o.Key, size: o.Size, digest: o.SHA256, whole: o}))
	if err == nil {
		var r io.ReadCloser
		if r, err = s.Read(ctx, o); err == nil {
			_, err = io.Copy(io.Discard, r)
			_ = r.Close()
		}
	}
	if removed := s.remove(o.Key); err == nil {
		err = removed
	}
	return err
}
