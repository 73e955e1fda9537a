package memory

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"reparto/internal/core/task"
)

// swap applies a Swap whose condition holds. The caller holds s.mu.
func (s *Store) swap(w *task.Swap) {
	if w.Announce {
		s.announce(func(i *inbox) { i.swapped = true })
	}
	key := settingKey{w.Kind, w.Name}
	if len(w.To) == 0 {
		delete(s.settings, key)
		return
	}
	s.settings[key] = task.Setting{Kind: w.Kind, Name: w.Name, Body: bytes.Clone(w.To)}
}

// swapPaired applies a task.Change.PairedSwap whose condition holds. The caller holds s.mu.
func (s *Store) swapPaired(w *task.Swap) {
	s.swap(w)
	for _, each := range s.stores {
		each.notify(func(i *inbox) { i.settingsChanged = true })
	}
}

// conflicts reports whether a Swap, which may be nil, expects another body. The caller holds s.mu.
func (s *Store) conflicts(w *task.Swap) bool {
	return w != nil && !bytes.Equal(s.settings[settingKey{w.Kind, w.Name}].Body, w.From)
}

// announce reports a changed setting to the other Stores. The caller holds s.mu.
func (s *Store) announce(change func(*inbox)) {
	for _, other := range s.stores {
		if other != s {
			other.notify(change)
		}
	}
}

// ReadSettings returns the settings of a range, ordered by name.
func (s *Store) ReadSettings(ctx context.Context, r task.SettingRange) (page []task.Setting, err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(r.Names) > 0 {
		for _, name := range r.Names {
			if setting, found := s.settings[settingKey{r.Kind, name}]; found {
				setting.Body = bytes.Clone(setting.Body)
				page = append(page, setting)
			}
		}
		return page, nil
	}
	if first, found := s.settings[settingKey{r.Kind, r.From}]; found && r.Limit == 1 {
		first.Body = bytes.Clone(first.Body)
		return []task.Setting{first}, nil
	}
	for key, setting := range s.settings {
		if key.kind == r.Kind && key.name >= r.From {
			page = append(page, setting)
		}
	}
	slices.SortFunc(page, func(a, b task.Setting) int { return cmp.Compare(a.Name, b.Name) })
	page = page[:min(len(page), r.Limit)]
	for i := range page {
		page[i].Body = bytes.Clone(page[i].Body)
	}
	return page, nil
}
