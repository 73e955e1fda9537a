package file

import (
	"bytes"
	"context"
	"errors"

	"reparto/internal/core/task"
)

var errSwap = &refusal{errors.New(task.SwapConflict.Reason), task.Conflict}

// swap adds a change with a Swap. Its parts are in the same batch, which is atomic.
func (w *writer) swap(c *task.Change) error {
	swaps := []*task.Swap{c.Swap}
	if c.PairedSwap != nil {
		swaps = append(swaps, c.PairedSwap)
	}
	for _, s := range swaps {
		if err := w.checkSwap(s); err != nil {
			return err
		}
	}
	if rest := *c; changedID(c) != "" {
		rest.Swap = nil
		if err := w.change(&rest); err != nil {
			return err
		}
	}
	for _, s := range swaps {
		if err := w.applySwap(s); err != nil {
			return err
		}
	}
	return nil
}

// checkSwap returns an error unless the setting has the body that s expects, and the new body fits.
func (w *writer) checkSwap(s *task.Swap) error {
	key := appendSettingKey(nil, s.Kind, s.Name)
	body, known := w.swapped[string(key)]
	if !known {
		err := w.blocking(func() error {
			_, err := w.in.value(key, func(v []byte) error { body = bytes.Clone(v); return nil })
			return err
		})
		if err != nil {
			return err
		}
	}
	if !bytes.Equal(body, s.From) {
		return errSwap
	}
	return w.checkSize("body", len(s.To))
}

func (w *writer) applySwap(s *task.Swap) error {
	key := appendSettingKey(nil, s.Kind, s.Name)
	if w.swapped == nil {
		w.swapped = map[string][]byte{}
	}
	w.swapped[string(key)] = s.To
	if len(s.To) == 0 {
		return w.b.delete(key)
	}
	return w.b.set(key, s.To)
}

// ReadSettings returns the settings of a range, ordered by name. It blocks for the disk.
func (s *Store) ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error) {
	return reading(ctx, s, func(in *instance) (page []task.Setting, err error) {
		if len(r.Names) > 0 {
			return in.namedSettings(r.Kind, r.Names)
		}
		add := func(name string, body []byte) error {
			if page = append(page, task.Setting{Kind: r.Kind, Name: name, Body: bytes.Clone(body)}); len(page) >= r.Limit {
				return errPageFull
			}
			return nil
		}
		_, err = in.value(appendSettingKey(nil, r.Kind, r.From), func(body []byte) error { return add(r.From, body) })
		if err == nil {
			err = in.scan(ctx, string(appendSettingKey(nil, r.Kind, "")), r.From, add)
		}
		if errors.Is(err, errPageFull) {
			err = nil
		}
		return page, err
	})
}

// namedSettings returns those of the named settings that exist.
func (in *instance) namedSettings(kind task.SettingKind, names []string) (page []task.Setting, _ error) {
	for _, name := range names {
		_, err := in.value(appendSettingKey(nil, kind, name), func(body []byte) error {
			page = append(page, task.Setting{Kind: kind, Name: name, Body: bytes.Clone(body)})
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return page, nil
}
