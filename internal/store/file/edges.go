package file

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
)

// Dependents returns the selected edges in their order, or task.ErrNoEdges while the indexer adds
// those of an older format. It blocks for the disk, and while the indexer runs relinkSome.
func (s *Store) Dependents(ctx context.Context, q task.EdgeQuery) ([]task.Edge, error) {
	if err := s.awaitRelinking(ctx); err != nil {
		return nil, err
	}
	q.Dependencies = slices.Clone(q.Dependencies) // they may still be read after ctx has ended
	edges, err := reading(ctx, s, func(in *instance) (_ *[]task.Edge, err error) {
		if !in.linked.Load() {
			return nil, nil
		}
		edges, err := in.edges(&q)
		return &edges, err
	})
	if err == nil && edges == nil {
		err = task.ErrNoEdges
	}
	if err != nil {
		return nil, err
	}
	return *edges, nil
}

func (in *instance) edges(q *task.EdgeQuery) (edges []task.Edge, err error) {
	it, err := in.view.NewIter(&pebble.IterOptions{LowerBound: []byte(edgePrefix), UpperBound: after(edgePrefix)})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	var prefix []byte // the retention asks about every task, so none gets its own
	for _, id := range q.Dependencies {
		if id < q.After.Dependency {
			continue
		}
		prefix = append(appendKey(prefix[:0], edgePrefix, id), '/')
		from := prefix
		if id == q.After.Dependency {
			from = append(edgeKey(q.After), 0)
		}
		for ok := it.SeekGE(from); ok && bytes.HasPrefix(it.Key(), prefix) && len(edges) < q.Limit; ok = it.Next() {
			index, _ := binary.Uvarint(it.Value())
			edges = append(edges, task.Edge{Dependency: id, Dependent: string(it.Key()[len(prefix):]), Index: int(index)})
		}
		if it.Error() != nil {
			return nil, it.Error()
		}
	}
	return edges, nil
}

func edgeKey(e task.Edge) []byte { return []byte(edgePrefix + e.Dependency + "/" + e.Dependent) }

// setEdge indexes a note of a task if it is that of a dependency.
func setEdge(id string, n task.Note, set func(key, value []byte) error) error {
	e, is := n.Edge(id)
	if !is {
		return nil
	}
	return set(edgeKey(e), binary.AppendUvarint(nil, uint64(e.Index)))
}

// dropEdges deletes the edges of a task whose notes are deleted as a range: those on disk, and
// those of this Write.
func (w *writer) dropEdges(id string) error {
	var keys [][]byte
	add := func(n task.Note) {
		if e, is := n.Edge(id); is {
			keys = append(keys, edgeKey(e))
		}
	}
	err := w.blocking(func() error {
		q := task.DependencyNotes()
		return w.in.eachNote(id, &q, func(name, body []byte) { add(task.Note{Name: string(name), Body: body}) })
	})
	if err != nil && (!pebble.IsCorruptionError(err) || errors.Is(err, errGate)) {
		return err
	}
	for _, n := range w.linked[id] {
		add(n)
	}
	for _, key := range keys {
		if err := w.b.delete(key); err != nil {
			return err
		}
	}
	return nil
}
