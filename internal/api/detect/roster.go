package detect

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// rosterName is the name of the one setting of the kind task.RosterMark.
const rosterName = "functions"

// storedEntry is a dispatch.RosterEntry in the body of that setting, which is a JSON array.
type storedEntry struct {
	Function   string    `json:"function"`
	LeftWorker string    `json:"left,omitzero"`
	Since      time.Time `json:"since,omitzero"`
}

// rosterKeeper keeps the list of the functions that have had workers in the store. All balancers of a store share that
// list, so a dead pool stays a problem after a restart, and at a balancer that has never seen its workers.
//
// It uses the store only at the start, after a function has gained its first worker or lost its last one, and while a
// dead pool is listed. Each round of the Monitor wakes it, so the store has a change within usualInterval.
type rosterKeeper struct {
	balancer Balancer
	due      chan struct{} // wakes run
	// wantsNews is true until the first exchange has succeeded, and whenever another balancer may know more.
	wantsNews atomic.Bool

	turn  chan struct{} // holds a token during an exchange, and guards saved
	saved int           // the version of the balancer's roster that the store has
}

func newRosterKeeper(b Balancer) *rosterKeeper {
	k := &rosterKeeper{balancer: b, due: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
	k.wantsNews.Store(true)
	return k
}

// run calls update at the start and at each wake-up, until ctx ends.
func (k *rosterKeeper) run(ctx context.Context) {
	for {
		k.update(ctx)
		select {
		case <-ctx.Done():
			return
		case <-k.due:
		}
	}
}

// update exchanges the roster with the store, if there is a reason to. After an error, the next call tries again. The
// dispatcher reports the errors of its store.
func (k *rosterKeeper) update(ctx context.Context) {
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return
	}
	if !k.wantsNews.Load() && k.balancer.Facts().RosterVersion() == k.saved {
		return
	}
	err := k.exchange(ctx)
	for errors.Is(err, dispatch.ErrChanged) { // another balancer was faster
		err = k.exchange(ctx)
	}
	if err == nil {
		k.wantsNews.Store(false)
	}
}

func (k *rosterKeeper) exchange(ctx context.Context) error {
	settings, err := k.balancer.ReadSettings(ctx, task.SettingRange{Kind: task.RosterMark, Limit: 1})
	if err != nil {
		return err
	}
	swap := task.Swap{Kind: task.RosterMark, Name: rosterName}
	if len(settings) > 0 {
		swap.From = settings[0].Body
	}
	stored, facts := decodeRoster(swap.From), k.balancer.Facts()
	facts.Remember(stored)
	own, version := facts.Roster()
	if version == k.saved {
		return nil
	}
	swap.To = encodeRoster(mergeRosters(stored, own))
	if !slices.Equal(swap.From, swap.To) {
		err = k.balancer.SwapSetting(ctx, &swap)
	}
	if err == nil {
		k.saved = version
	}
	return err
}

// mergeRosters returns the newest entry of each function, the oldest first. It drops the oldest beyond the limit.
func mergeRosters(stored, own []dispatch.RosterEntry) []dispatch.RosterEntry {
	newest := map[string]dispatch.RosterEntry{}
	for _, e := range slices.Concat(stored, own) {
		if !e.Since.Before(newest[e.Function].Since) {
			newest[e.Function] = e
		}
	}
	all := slices.SortedFunc(maps.Values(newest), func(a, b dispatch.RosterEntry) int {
		return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Function, b.Function))
	})
	return all[max(0, len(all)-dispatch.MaxRoster):]
}

func encodeRoster(all []dispatch.RosterEntry) []byte {
	entries := make([]storedEntry, len(all))
	for i, e := range all {
		entries[i] = storedEntry{e.Function, e.LeftWorker, e.Since.UTC()}
	}
	body, _ := json.Marshal(entries) // it fails only beyond the year 9999
	return body
}

// decodeRoster returns nothing for a damaged body, which the next change of the roster then replaces.
func decodeRoster(body []byte) (all []dispatch.RosterEntry) {
	var entries []storedEntry
	if json.Unmarshal(body, &entries) != nil {
		return nil
	}
	for _, e := range entries {
		presence := dispatch.Presence{LeftWorker: e.LeftWorker, Since: e.Since}
		all = append(all, dispatch.RosterEntry{Function: e.Function, Presence: presence})
	}
	return all
}
