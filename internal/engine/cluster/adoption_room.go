package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
	"reparto/internal/wire/loop"
)

// adoptionRoom keeps a balancer from adopting a journal whose pinned tasks it has no memory for: those that
// can't become cold. An adoption loads all of them, as a restart does. A journal that fits nowhere waits
// until tasks have ended, or until another balancer starts.
type adoptionRoom struct {
	local *dispatch.Dispatcher // set by Join
	// patience is how long a journal may wait before that is a stall. Another balancer may take it meanwhile.
	patience time.Duration
	// wanted wakes run, and measured is called when that has a new size.
	wanted   chan struct{}
	measured func()

	mu sync.Mutex // guards what follows
	// sizes has the journals that are due for adoption, and too large to be taken unseen.
	sizes map[journalVersion]*journalSize
	// loading has the pinned bytes of the adopted journals that the dispatcher does not count yet.
	loading map[uint32]int
}

// journalVersion identifies the content of a journal that no balancer writes to.
type journalVersion struct {
	id, epoch uint32
	beat      uint64
}

// journalSize is the result of Dispatcher.PinnedBytes, once it is known.
type journalSize struct {
	known bool
	bytes int
	err   error // of the last try
}

// generousTaskBytes is more than the tasks of a journal take on average, with their children and
// dependencies. If a journal fits at that size, it is not measured.
const generousTaskBytes = 32 << 10

// choose returns those of the journals that fit together, with their pinned bytes. It has the others
// measured, and reports them as stalls.
func (a *adoptionRoom) choose(due []task.JournalInfo) (fit []task.JournalInfo, bytes map[uint32]int) {
	room := a.local.Info().Room
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, pinned := range a.loading {
		room.Pinned += pinned
	}
	bytes = map[uint32]int{}
	sizes := map[journalVersion]*journalSize{}
	var stalls []problem.Fact
	for _, j := range due {
		size := &journalSize{known: j.Tasks >= 0, bytes: j.Tasks * generousTaskBytes}
		if room.Limit > 0 && (!size.known || room.Missing(size.bytes) > 0) {
			version := journalVersion{j.ID, j.Epoch, j.Beat}
			size = cmp.Or(a.sizes[version], &journalSize{})
			sizes[version] = size
		}
		switch {
		case room.Limit > 0 && !size.known:
			loop.Wake(a.wanted)
			if size.err != nil {
				stalls = append(stalls, a.unreadable(j, size.err))
			}
		case room.Missing(size.bytes) > 0:
			stalls = append(stalls, a.tooLarge(j, size.bytes, room.Missing(size.bytes)))
		default:
			fit = append(fit, j)
			bytes[j.ID] = size.bytes
			room.Pinned += size.bytes
		}
	}
	a.sizes = sizes
	a.local.Problems().Set(problem.Memory, stalls...)
	return fit, bytes
}

func (a *adoptionRoom) tooLarge(j task.JournalInfo, bytes, missing int) problem.Fact {
	details := problem.Details(
		"balancer", cmp.Or(j.HolderName, j.Name), "needed_mib", mebibytes(bytes), "missing_mib", mebibytes(missing))
	return problem.Fact{Subject: fmt.Sprint(j.ID), Delay: a.patience, Details: details}
}

func (a *adoptionRoom) unreadable(j task.JournalInfo, err error) problem.Fact {
	details := problem.Details("balancer", cmp.Or(j.HolderName, j.Name), "error", err)
	return problem.Fact{Subject: fmt.Sprint(j.ID), Details: details}
}

// mebibytes converts a size, rounded up.
func mebibytes(bytes int) int { return (bytes + 1<<20 - 1) >> 20 }

// adopted counts the pinned bytes of a journal until loaded is called.
func (a *adoptionRoom) adopted(journal uint32, bytes int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.loading[journal] = bytes
}

func (a *adoptionRoom) loaded(journal uint32) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.loading, journal)
}

// run measures the journals that choose asks for, until ctx ends. That takes too long for a beat.
func (a *adoptionRoom) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.wanted:
		}
		for _, version := range a.unmeasured() {
			bytes, err := a.local.PinnedBytes(ctx, version.id)
			a.mu.Lock()
			if size := a.sizes[version]; size != nil {
				*size = journalSize{known: err == nil, bytes: bytes, err: err}
			}
			a.mu.Unlock()
			if err == nil {
				a.measured()
			}
		}
	}
}

func (a *adoptionRoom) unmeasured() (versions []journalVersion) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for version, size := range a.sizes {
		if !size.known {
			versions = append(versions, version)
		}
	}
	slices.SortFunc(versions, func(x, y journalVersion) int { return cmp.Compare(x.id, y.id) })
	return versions
}

// missingForAdoption returns, by name, the balancers whose tasks no other could adopt now, with the bytes
// that the best placed one lacks.
func missingForAdoption(loads map[string]*load) map[string]int {
	all := map[string]int{}
	for _, lost := range loads {
		var missing []int
		for _, other := range loads {
			if other != lost {
				missing = append(missing, other.Room.Missing(lost.Room.Pinned))
			}
		}
		if len(missing) > 0 && slices.Min(missing) > 0 {
			all[lost.Name] = slices.Min(missing)
		}
	}
	return all
}
