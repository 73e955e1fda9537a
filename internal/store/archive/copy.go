package archive

import (
	"context"

	"reparto/internal/core/task"
)

// Copy copies a whole store into an empty one of any kind, and calls progress after each
// task. It blocks for both stores. Counts.Bytes has the payloads and results. After an
// error the target contains only some of the tasks and must be discarded.
func Copy(ctx context.Context, from Source, to Target, progress func(Counts)) (n Counts, err error) {
	b := &batch{to: to}
	err = each(ctx, from, func(c task.Change) error {
		if err := b.add(ctx, c); err != nil {
			return err
		}
		if c.Record == nil {
			n.Settings++
			return nil
		}
		n.Tasks++
		n.Bytes += int64(len(c.Record.Payload) + len(c.Record.Outcome.Result))
		progress(n)
		return nil
	})
	if err != nil {
		return n, err
	}
	return n, b.write(ctx)
}
