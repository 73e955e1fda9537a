package doctor

import (
	"context"
	"time"

	"reparto/internal/blob/stores"
)

// ExamineBlobs examines a blob store: access, clock, and whether a lifecycle rule deletes
// objects before a task of the given life is forgotten, or never. notify receives each finding
// at once.
func ExamineBlobs(ctx context.Context, location string, life time.Duration, notify func(Finding)) *Report {
	e := &examination{notify: notify}
	store, err := stores.Open(ctx, location, stores.Options{URL: "http://localhost"})
	if err != nil {
		said, do := remedy(err)
		e.found(Finding{Check: "blobs", Status: Fail, Said: said, Do: do})
		return &e.report
	}
	defer func() { _ = store.Close() }() // it was only read
	e.report.Reached = true
	problems := store.Check(ctx, life)
	for _, p := range problems {
		e.found(Finding{Check: "blobs", Status: Warn, Said: p.Said, Do: p.Do})
	}
	if len(problems) == 0 {
		e.found(Finding{Check: "blobs", Status: OK, Said: "the blob store can be used, and keeps objects for long enough"})
	}
	return &e.report
}
