package file

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// Load returns a page of the warm tasks in the order of their ids. Payloads and
// metadata are left out, but PayloadBytes is set. It blocks for the disk.
func (s *Store) Load(ctx context.Context, p task.Page) (page []task.Record, next string, err error) {
	return readPage(ctx, s, func(in *instance) ([]task.Record, string, error) { return in.load(ctx, p) })
}

var errPageFull = errors.New("the page is full")

func (in *instance) load(ctx context.Context, p task.Page) (page []task.Record, next string, err error) {
	var d record.Decoder
	size := 0
	err = in.scan(ctx, unfinishedPrefix, p.After, func(id string, value []byte) error {
		if len(page) >= max(p.Limit, 1) || size >= task.PageBytes {
			return errPageFull
		}
		r := task.Record{Task: task.Task{ID: id}}
		_, err := in.decode(&d, value, &r, record.All, task.None)
		if err == nil {
			err = in.messages(&d, &r)
		}
		if err == nil {
			err = in.size(&r)
		}
		if err != nil {
			return fmt.Errorf("load task %s: %w", id, err)
		}
		page, size = append(page, r), size+r.FailureBytes()
		return nil
	})
	if errors.Is(err, errPageFull) {
		return page, page[len(page)-1].ID, nil
	}
	return page, "", err
}

// Settings returns all settings except marks. It blocks for the disk.
func (s *Store) Settings(ctx context.Context) ([]task.Setting, error) {
	return reading(ctx, s, func(in *instance) (all []task.Setting, err error) {
		err = in.scan(ctx, pausedPrefix, "", func(name string, body []byte) error {
			all = append(all, task.Setting{Kind: task.PausedFunction, Name: name, Body: bytes.Clone(body)})
			return nil
		})
		if err != nil {
			return nil, err
		}
		err = in.scan(ctx, settingPrefix, "", func(rest string, body []byte) error {
			if len(rest) < 3 {
				return fmt.Errorf("a setting has the key %q: %w", settingPrefix+rest, errDamaged)
			}
			if kind := task.SettingKind(rest[0]); !kind.IsMark() {
				all = append(all, task.Setting{Kind: kind, Name: rest[2:], Body: bytes.Clone(body)})
			}
			return nil
		})
		return all, err
	})
}

// size sets the payload's size if the record lacks it, because an older balancer wrote
// it.
func (in *instance) size(r *task.Record) error {
	if r.PayloadBytes > 0 {
		return nil
	}
	_, err := in.body([]byte(contentPrefix+r.ID), func(v []byte) error {
		var d record.Decoder
		var t task.Task
		err := d.Content(v, &t)
		r.PayloadBytes = len(t.Payload)
		return err
	})
	if errors.Is(err, errDamaged) || isDamage(err) { // it is reported when the task is read
		return nil
	}
	return err
}

// contextEvery is the number of keys after which a scan checks its context.
const contextEvery = 1024

// scan calls f for each key with this prefix in ascending order, with the rest of the
// key. It starts after the key prefix+from, or at the first key if from is empty.
func (in *instance) scan(ctx context.Context, prefix, from string, f func(rest string, value []byte) error) (err error) {
	first := []byte(prefix)
	if from != "" {
		first = append([]byte(prefix+from), 0)
	}
	it, err := in.view.NewIter(&pebble.IterOptions{LowerBound: first, UpperBound: after(prefix)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	n := 0
	for ok := it.First(); ok; ok = it.Next() {
		if n++; n%contextEvery == 0 && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		value, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		if err := f(string(it.Key()[len(prefix):]), value); err != nil {
			return err
		}
	}
	return it.Error()
}

// Get returns a task with its payload, or nil if there is none. The error may be a
// *task.DamagedError. It blocks for the disk.
func (s *Store) Get(ctx context.Context, id string) (*task.Record, error) {
	r, err := reading(ctx, s, func(in *instance) (*task.Record, error) { return in.get(id) })
	if err != nil && err != errClosed {
		return nil, fmt.Errorf("get task %s: %w", id, err)
	}
	return r, err
}

// GetMany returns the tasks that exist, with the same fields as List. It blocks for the
// disk.
func (s *Store) GetMany(ctx context.Context, ids []string) ([]task.Record, error) {
	ids = slices.Clone(ids) // they may still be read after ctx has ended
	found, err := reading(ctx, s, func(in *instance) (found []task.Record, err error) {
		var d record.Decoder
		for _, id := range ids {
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			r, _, err := in.find(&d, id, record.Listed)
			if err != nil {
				return nil, fmt.Errorf("task %s: %w", id, err)
			}
			if r != nil {
				found = append(found, *r)
			}
		}
		return found, nil
	})
	if err != nil && err != errClosed {
		return nil, fmt.Errorf("get %d tasks: %w", len(ids), err)
	}
	return found, err
}

// reading runs f with the current instance. It returns early when ctx ends; f may then
// still be running, and its result is dropped.
func reading[T any](ctx context.Context, s *Store, f func(*instance) (T, error)) (v T, err error) {
	if ctx.Err() != nil {
		return v, context.Cause(ctx)
	}
	type answer struct {
		v   T
		err error
	}
	done := make(chan answer, 1)
	go func() {
		a := answer{err: errors.New("the database died while it was read")}
		defer func() { done <- a }() // also if Fatalf ends the goroutine
		in, err := s.read()
		if err != nil {
			a.err = err
			return
		}
		defer in.using.RUnlock()
		defer in.recoverPanic()
		a.v, a.err = f(in)
		if errors.Is(a.err, errDamaged) { // Pebble reports the corruption that it finds itself
			s.report(a.err)
		}
	}()
	select {
	case a := <-done:
		return a.v, a.err
	case <-ctx.Done():
		return v, context.Cause(ctx)
	}
}

// read returns the current instance with its reading lock held. The caller must unlock
// it.
func (s *Store) read() (*instance, error) {
	in := s.current.Load()
	if in.dead() {
		return nil, fmt.Errorf("the store can't be read since writing to it failed; it recovers with the next write that succeeds: %w", in.cause)
	}
	in.using.RLock()
	if in.closed {
		in.using.RUnlock()
		return nil, errClosed
	}
	return in, nil
}

// get reads the parts of a task one after the other. If a concurrent Write removes a
// part, it starts again.
func (in *instance) get(id string) (*task.Record, error) {
	var d record.Decoder
	for {
		r, apart, err := in.find(&d, id, record.All)
		if r == nil || err != nil {
			return nil, err
		}
		if r.Damage != nil {
			return nil, &task.DamagedError{Rest: r, Cause: r.Damage}
		}
		if apart {
			there, err := in.body([]byte(resultPrefix+id), func(v []byte) error {
				r.Outcome.Result = append([]byte(nil), v...)
				return nil
			})
			if !there && err == nil {
				err = in.checkResult(id)
			}
			if isLasting(err) {
				r.LoseOutcome(err)
				return nil, &task.DamagedError{Rest: r, Cause: err}
			}
			if err != nil {
				return nil, err
			}
			if !there {
				continue // a concurrent write retried or deleted the task
			}
		}
		if err := in.messages(&d, r); err != nil {
			return nil, err
		}
		there, err := in.body([]byte(contentPrefix+id), func(v []byte) error { return d.Content(v, &r.Task) })
		if isLasting(err) {
			r.Payload, r.Metadata, r.Damage = nil, nil, err
			return nil, &task.DamagedError{Rest: r, Cause: err}
		}
		if there || err != nil {
			return r, err
		}
		if still, _, err := in.find(&d, id, record.All); still == nil || err != nil {
			return nil, err // the task was deleted
		}
		return r, nil // the task has neither payload nor metadata
	}
}

// checkResult returns errDamaged if a task's record refers to a result that does not exist.
func (in *instance) checkResult(id string) (err error) {
	now, release := in.snapshot()
	defer func() { err = errors.Join(err, release()) }()
	_, apart, err := in.findIn(now, &record.Decoder{}, id, record.All)
	if !apart || err != nil {
		return err
	}
	if there, err := valueIn(now, []byte(resultPrefix+id), ignore); there || err != nil {
		return err
	}
	return fmt.Errorf("its result is missing: %w", errDamaged)
}

// find returns a task's record with the wanted parts, or nil if there is none. It also
// finds a task that is moved at the same time.
func (in *instance) find(d *record.Decoder, id string, want record.Parts) (r *task.Record, apart bool, err error) {
	if r, apart, err = in.findIn(in.view, d, id, want); r != nil || err != nil {
		return r, apart, err
	}
	// The content never moves. A snapshot takes the database's main lock, so only this rare
	// case uses one.
	if there, err := in.value([]byte(contentPrefix+id), ignore); !there || err != nil {
		return nil, false, err
	}
	now, release := in.snapshot()
	r, apart, err = in.findIn(now, d, id, want)
	return r, apart, errors.Join(err, release())
}

// snapshot returns a view that does not change until it is released.
func (in *instance) snapshot() (_ pebble.Reader, release func() error) {
	if in.readOnly {
		return in.view, func() error { return nil }
	}
	s := in.db.NewSnapshot()
	return s, s.Close
}

// findIn looks for a record under one key after the other. It looks among the unfinished tasks
// twice, since a task may be retried meanwhile, and older ones may lack a content key.
func (in *instance) findIn(db pebble.Reader, d *record.Decoder, id string, want record.Parts) (r *task.Record, apart bool, err error) {
	stored := task.None // the final state of the key that is being read
	read := func(v []byte) (err error) {
		r = &task.Record{Task: task.Task{ID: id}}
		apart, err = in.decode(d, v, r, want, stored)
		return err
	}
	unfinished := []byte(unfinishedPrefix + id)
	if there, err := valueIn(db, unfinished, read); there || err != nil {
		return r, apart, err
	}
	var key []byte
	for _, stored = range finishedStates {
		key = appendFinishedKey(key[:0], stored, id)
		if there, err := valueIn(db, key, read); there || err != nil {
			return r, apart, err
		}
	}
	stored = task.None
	if there, err := valueIn(db, appendKey(key[:0], coldPrefix, id), read); there || err != nil {
		return r, apart, err
	}
	_, err = valueIn(db, unfinished, read)
	return r, apart, err
}

// messages reads the texts of r that are stored separately. d must have read r last.
// A message that was deleted meanwhile stays empty.
func (in *instance) messages(d *record.Decoder, r *task.Record) error {
	for _, t := range d.Apart {
		_, err := in.value(appendMessageKey(nil, r.ID, t.Key(r)), func(v []byte) error {
			*t.In(r) = string(v)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// value calls f with the value of key if the key exists.
func (in *instance) value(key []byte, f func([]byte) error) (there bool, err error) {
	return valueIn(in.view, key, f)
}

func ignore([]byte) error { return nil }

func valueIn(db pebble.Reader, key []byte, f func([]byte) error) (there bool, err error) {
	v, closer, err := db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, errors.Join(f(v), closer.Close())
}
