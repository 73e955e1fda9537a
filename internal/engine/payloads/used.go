package payloads

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// An object without a task may be an upload whose task is still to come, or that of a call at another balancer. So it
// stays for Options.Keep, unless a task.UsedBlob shows that its job has come and gone.
//
// A client may name the object of a deleted job in a new request. That request and the collection both swap the mark, so
// one of them wins: either the object is held for the request, or it is condemned and the request is refused.

const (
	// holdTime is how long after Hold the task of a request may still arrive in the store.
	holdTime = 10 * time.Minute
	// callHoldLimit is how long a call waits for the store of tasks.
	callHoldLimit = time.Second
)

// Jobs is the store of tasks, as far as the objects of deleted jobs need it; see dispatch.Dispatcher.
type Jobs interface {
	dispatch.SettingStore
	Waiters(ctx context.Context, tasks []task.Record, accept func(*task.Record) bool) (map[string]*task.Record, error)
}

// usedMark is a task.UsedBlob as it was read.
type usedMark struct {
	task.UsedBlob
	key  string
	body []byte
}

// usedMarks reads and changes the marks of used objects.
type usedMarks struct{ jobs func() Jobs }

// read returns the marks of some objects, by key.
func (m usedMarks) read(ctx context.Context, keys []string) (map[string]*usedMark, error) {
	if m.jobs == nil || len(keys) == 0 {
		return nil, nil
	}
	slices.Sort(keys)
	settings, err := m.jobs().ReadSettings(ctx, task.SettingRange{Kind: task.BlobMark, Names: keys, Limit: len(keys)})
	marks := map[string]*usedMark{}
	for _, s := range settings {
		mark := &usedMark{key: s.Name, body: s.Body}
		if json.Unmarshal(s.Body, &mark.UsedBlob) == nil { // else the object counts as unused, and stays
			marks[s.Name] = mark
		}
	}
	return marks, err
}

// swap stores mark in place of what was read. It returns dispatch.ErrChanged if the store has another mark by now.
func (m usedMarks) swap(ctx context.Context, mark *usedMark) error {
	to := mark.Mark(mark.key).Body
	return m.jobs().SwapSetting(ctx, &task.Swap{Kind: task.BlobMark, Name: mark.key, From: mark.body, To: to})
}

// Hold keeps the object of an upload for the task of a request, also if an earlier job has had the object and was
// deleted. Call it after Accept. It returns ErrMissing if the object is being deleted, and for a job also the errors of
// the store of tasks. A call goes on without that store.
func (p *Payloads) Hold(ctx context.Context, u task.Upload, isJob bool) error {
	if isJob {
		return p.used.hold(ctx, u.Key)
	}
	ctx, cancel := context.WithTimeout(ctx, callHoldLimit)
	defer cancel()
	if err := p.used.hold(ctx, u.Key); errors.Is(err, ErrMissing) {
		return err
	}
	return nil
}

func (m usedMarks) hold(ctx context.Context, key string) error {
	for {
		marks, err := m.read(ctx, []string{key})
		mark := marks[key]
		if err != nil || mark == nil {
			return err
		}
		if mark.Condemned {
			return ErrMissing
		}
		mark.HeldUntil = time.Now().Add(holdTime)
		if err := m.swap(ctx, mark); !errors.Is(err, dispatch.ErrChanged) {
			return err
		}
	}
}

// findAbandoned sets Entry.abandoned for this store's objects of deleted jobs that no task refers to. It reads the marks
// before the tasks: a request that names an object afterwards changes its mark, so that condemn fails.
func (p *Payloads) findAbandoned(ctx context.Context, entries []Entry) error {
	var keys []string
	for _, e := range entries {
		if e.TaskID != "" && !e.Used && !e.Foreign && time.Now().Before(e.KeepUntil) {
			keys = append(keys, e.Key)
		}
	}
	marks, err := p.used.read(ctx, keys)
	if err != nil || len(marks) == 0 {
		return err
	}
	var ids []string
	var withResults []task.Record
	for key, mark := range marks {
		ids = append(ids, mark.users()...)
		if mark.IsResult {
			withResults = append(withResults, task.Record{Task: task.Task{ID: TaskOf(key)}})
		}
	}
	known, err := p.opt.Known(ctx, ids)
	if err != nil {
		return err
	}
	dependents, err := p.opt.Jobs().Waiters(ctx, withResults, func(*task.Record) bool { return true })
	if err != nil {
		return err
	}
	for i, e := range entries {
		mark := marks[e.Key]
		if mark == nil || time.Now().Before(mark.HeldUntil) {
			continue
		}
		isInput := mark.IsResult && dependents[e.TaskID] != nil
		if !isInput && !slices.ContainsFunc(mark.users(), func(id string) bool { return known[id] }) {
			entries[i].abandoned = mark
		}
	}
	return nil
}

// users returns the IDs of the tasks that may refer to the object, except for dependents.
func (m *usedMark) users() []string {
	id := TaskOf(m.key)
	ids := []string{id, task.CallbackID(id, m.key)}
	if m.ParentID != "" {
		ids = append(ids, m.ParentID)
	}
	return ids
}

// condemn makes sure that no new task gets the abandoned objects among the entries. It returns an error for each entry,
// which is nil if the object may be deleted. The swaps run at the same time, and so share writes.
func (m usedMarks) condemn(ctx context.Context, entries []Entry) []error {
	errs := make([]error, len(entries))
	var swaps sync.WaitGroup
	for i, e := range entries {
		if e.abandoned == nil || e.abandoned.Condemned {
			continue
		}
		e.abandoned.Condemned = true
		swaps.Go(func() { errs[i] = m.swap(ctx, e.abandoned) })
	}
	swaps.Wait()
	return errs
}

// expire deletes the marks of the objects that are older than keep. Keys begin with their day, so it reads no later days.
func (m usedMarks) expire(ctx context.Context, keep time.Duration) error {
	if m.jobs == nil {
		return nil
	}
	limit := time.Now().Add(-keep)
	nextDay := limit.UTC().AddDate(0, 0, 1).Format(time.DateOnly)
	for from := ""; from < nextDay; {
		page, err := m.jobs().ReadSettings(ctx, task.SettingRange{Kind: task.BlobMark, From: from, Limit: collectStep})
		if err != nil {
			return err
		}
		var swaps errgroup.Group
		for _, s := range page {
			if k, _ := parseKey(s.Name); k.made.Before(limit) {
				swaps.Go(func() error {
					return m.jobs().SwapSetting(ctx, &task.Swap{Kind: task.BlobMark, Name: s.Name, From: s.Body})
				})
			}
		}
		if err := swaps.Wait(); err != nil || len(page) < collectStep {
			return err
		}
		from = page[len(page)-1].Name + "\x00"
	}
	return nil
}

// errAbandonedStay describes a failure of the store of tasks, after which a search has deleted only the old objects.
func errAbandonedStay(cause error) error {
	return fmt.Errorf("the recent objects of deleted tasks stay, since the store of tasks fails: %w", cause)
}
