package descriptors

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"

	linkpb "reparto/gen/reparto/link/v1"
)

// Limits of what a balancer tells others. They keep the message within what RabbitMQ and the
// receiver accept.
const (
	maxToldBytes   = 8 << 20
	maxToldKinds   = 1000
	maxToldMethods = 100_000
)

// kindKey identifies the workers that have the same Set and offer the same methods of it.
type kindKey struct {
	hash    [sha256.Size]byte
	methods string
}

type kind struct {
	set     *Set
	methods []string
	workers int
	since   uint64 // the version with which it came
}

// count adds a worker to its kind, or with -1 removes it. The caller holds r.mu.
func (r *Registry) count(s *Set, offers map[string]*offer, delta int) {
	var methods []string
	for _, o := range offers {
		methods = append(methods, o.methods...)
	}
	if len(methods) == 0 {
		return
	}
	slices.Sort(methods)
	key := kindKey{s.hash, strings.Join(methods, " ")}
	k := r.kinds[key]
	if k == nil {
		r.version++
		k = &kind{set: s, methods: methods, since: r.version}
		r.kinds[key] = k
	}
	if k.workers += delta; k.workers == 0 {
		r.version++
		delete(r.kinds, key)
	}
}

// Version implements link.Descriptors.
func (r *Registry) Version() uint64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if len(r.kinds) == 0 {
		return 0
	}
	return r.version
}

// Own implements link.Descriptors. The newest workers come last; beyond the limits, the oldest are
// left out.
func (r *Registry) Own() *linkpb.Descriptions {
	r.mu.RLock()
	defer r.mu.RUnlock()
	own, size, methods := &linkpb.Descriptions{Version: r.version}, 0, 0
	for _, k := range slices.SortedFunc(maps.Values(r.kinds), func(a, b *kind) int { return cmp.Compare(b.since, a.since) }) {
		size, methods = size+k.set.size, methods+len(k.methods)
		for _, m := range k.methods {
			size += len(m)
		}
		if size > maxToldBytes || methods > maxToldMethods || len(own.Workers) == maxToldKinds {
			break
		}
		own.Workers = append(own.Workers, &linkpb.Description{Descriptors: k.set.encoded, Functions: k.methods})
	}
	slices.Reverse(own.Workers)
	return own
}

// Learn implements link.Descriptors. It leaves out Sets that are invalid or do not fit. Other
// balancers have bytes of their own, so they can't displace this balancer's workers.
func (r *Registry) Learn(others *linkpb.Descriptions) (forget func()) {
	var removes []func()
	for _, w := range others.GetWorkers() {
		if set, err := Parse(w.GetDescriptors()); err == nil {
			if remove, ok := r.linked.Add(set, w.GetFunctions()); ok {
				removes = append(removes, remove)
			}
		}
	}
	return func() {
		for _, remove := range removes {
			remove()
		}
	}
}
