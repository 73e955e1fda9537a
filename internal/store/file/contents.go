package file

import (
	"context"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
	"reparto/internal/store/segment"
)

// Contents returns the payloads and metadata of tasks, up to about maxBytes. It leaves out damaged
// ones, which Get reports. It blocks for the disk.
func (s *Store) Contents(ctx context.Context, ids []string, maxBytes int) ([]task.Content, error) {
	ids = slices.Sorted(slices.Values(ids)) // an iterator finds the next key faster than any other
	return reading(ctx, s, func(in *instance) (found []task.Content, err error) {
		it, err := in.view.NewIter(&pebble.IterOptions{LowerBound: []byte(contentPrefix), UpperBound: after(contentPrefix)})
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, it.Close()) }()
		var d record.Decoder
		var key []byte
		found = make([]task.Content, 0, len(ids))
		for _, id := range ids {
			if maxBytes <= 0 || ctx.Err() != nil {
				break
			}
			key = appendKey(key[:0], contentPrefix, id)
			value, there := seek(it, key)
			var t task.Task
			if _, apart := segment.ParseRef(value); apart {
				there, err = in.body(key, func(v []byte) error { return d.Content(v, &t) })
			} else if there {
				err = d.Content(value, &t)
			}
			if there && err == nil {
				found = append(found, task.Content{ID: id, Payload: t.Payload, Metadata: t.Metadata})
				maxBytes -= found[len(found)-1].Bytes()
			}
			err = nil
		}
		return found, nil
	})
}

// previewHead is how many bytes of a task's content have its metadata, with their lengths, and its preview.
const previewHead = 2*task.MaxMetadataBytes + task.PreviewBytes

// Previews returns the task.Preview of each stored task among ids. It leaves out damaged ones, which Get
// reports. It blocks for the disk.
func (s *Store) Previews(ctx context.Context, ids []string) (map[string][]byte, error) {
	ids = slices.Clone(ids) // they may still be read after ctx has ended
	return reading(ctx, s, func(in *instance) (map[string][]byte, error) {
		found := make(map[string][]byte, len(ids))
		var d record.Decoder
		for _, id := range ids {
			var t task.Task
			there, err := in.bodyHead([]byte(contentPrefix+id), previewHead, func(v []byte) error { return d.Content(v, &t) })
			switch {
			case ctx.Err() != nil:
				return nil, context.Cause(ctx)
			case errors.Is(err, record.ErrDamaged) || isDamage(err):
			case err != nil:
				return nil, err
			case there:
				found[id] = task.Preview(t.Payload)
			}
		}
		return found, nil
	})
}

// seek returns the value of a key, which is valid until the iterator moves. If the key is not
// there, check it.Error.
func seek(it *pebble.Iterator, key []byte) (value []byte, there bool) {
	if !it.SeekPrefixGE(key) { // unlike SeekGE, it does not step over deleted keys
		return nil, false
	}
	return it.Value(), it.Error() == nil
}
