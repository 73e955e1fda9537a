package balance

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Use describes how a function or a key uses its limits.
type Use struct {
	// Running counts the attempts that count against MaxRunning, which is 0 without a limit.
	Running, MaxRunning int
	// NextToken is how long it takes until the rate allows another attempt.
	NextToken time.Duration
}

// Full reports whether an attempt must end before another may begin.
func (u Use) Full() bool { return u.MaxRunning > 0 && u.Running >= u.MaxRunning }

// Limited reports whether no attempt may begin now.
func (u Use) Limited() bool { return u.Full() || u.NextToken > 0 }

// uses returns the Use of the function and of one of its keys.
func (s *fairQueue) uses(now time.Time, k *keyQueue) (whole, key Use) {
	whole.Running = s.gate.Running()
	key.Running = k.Running()
	if l := s.limits; l != nil {
		whole.MaxRunning = l.MaxRunning
		whole.NextToken = s.gate.TokenIn(now, &l.whole, 0)
		key.MaxRunning = k.rule.MaxRunning
		key.NextToken = k.TokenIn(now, k.rule, 0)
		if k.rule.Alone {
			key.MaxRunning = 1
		}
	}
	return whole, key
}

// KeyInfo describes a key of a function at one moment.
type KeyInfo struct {
	Owner, Key     string
	Queued, Weight int
	Behind         int           // tasks in its line other than the first
	OldestAge      time.Duration // 0 when none is queued
	Use
}

// Keys describes up to limit keys of a function that are in use and begin with prefix: those
// with the most queued and running tasks, in that order. It also returns how many such keys
// there are. It costs a step for each key of the function.
func (s *State) Keys(now time.Time, function, prefix string, limit int) (infos []KeyInfo, total int) {
	f := s.functions[function]
	if f == nil {
		return nil, 0
	}
	var top []*keyQueue
	for k := range f.queue.keys {
		if k.idle() || k.name == overflowKey || !strings.HasPrefix(k.name, prefix) {
			continue
		}
		total++
		if len(top) < limit || limit > 0 && busier(k, top[limit-1]) < 0 {
			i, _ := slices.BinarySearchFunc(top, k, busier)
			top = slices.Insert(top[:min(len(top), limit-1)], i, k)
		}
	}
	for _, k := range top {
		info := KeyInfo{Owner: k.owner.name, Key: k.name, Queued: k.len, Weight: int(k.weight), Behind: k.behindFirst()}
		info.OldestAge = k.longestWait(now)
		_, info.Use = f.queue.uses(now, k)
		infos = append(infos, info)
	}
	return infos, total
}

func busier(a, b *keyQueue) int {
	if more := b.waitingTasks() + b.Running() - a.waitingTasks() - a.Running(); more != 0 {
		return more
	}
	return cmp.Or(strings.Compare(a.name, b.name), strings.Compare(a.owner.name, b.owner.name))
}

// limited counts the queued tasks that wait for a limit.
func (s *fairQueue) limited() (n int) {
	switch {
	case s.limits == nil:
		return 0
	case s.closed():
		return s.len
	}
	for _, k := range s.activeKeys {
		if s.keyClosed(k) && k.name != overflowKey {
			n += k.len
		}
	}
	return n
}
