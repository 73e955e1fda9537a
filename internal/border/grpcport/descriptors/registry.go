package descriptors

import (
	"crypto/sha256"
	"maps"
	"slices"
	"strings"
	"sync"

	"reparto/internal/wire/method"
)

// Registry holds the Sets of connected workers, equal ones only once. Its methods may be
// called concurrently.
type Registry struct {
	mu       sync.RWMutex
	free     int // bytes
	sets     map[[sha256.Size]byte]*sharedSet
	services map[string][]*offer // the newest last
	kinds    map[kindKey]*kind
	version  uint64    // rises when kinds changes
	linked   *Registry // those of other balancers; nil in that one
}

type sharedSet struct {
	*Set
	workers int
}

// offer is one service of one worker.
type offer struct {
	set     *Set
	methods []string
}

// NewRegistry returns a Registry for Sets of at most that many bytes together, and as many of other
// balancers.
func NewRegistry(maxBytes int) *Registry {
	r := newRegistry(maxBytes)
	r.linked = newRegistry(maxBytes)
	return r
}

func newRegistry(maxBytes int) *Registry {
	return &Registry{free: maxBytes, sets: map[[sha256.Size]byte]*sharedSet{}, services: map[string][]*offer{}, kinds: map[kindKey]*kind{}}
}

// Add makes a Set describe the services of a worker's functions, and no others, until remove
// is called. ok is false if the Set does not fit.
func (r *Registry) Add(s *Set, functions []string) (remove func(), ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	shared := r.sets[s.hash]
	if shared == nil {
		if s.size > r.free {
			return nil, false
		}
		shared = &sharedSet{Set: s}
		r.sets[s.hash] = shared
		r.free -= s.size
	}
	shared.workers++
	offers := map[string]*offer{}
	for _, f := range functions {
		service, ok := method.ServiceOf(f)
		if !ok || s.defining(service) == nil {
			continue
		}
		if offers[service] == nil {
			offers[service] = &offer{set: shared.Set}
			r.services[service] = append(r.services[service], offers[service])
		}
		offers[service].methods = append(offers[service].methods, f)
	}
	r.count(shared.Set, offers, 1)
	return sync.OnceFunc(func() { r.remove(shared, offers) }), true
}

func (r *Registry) remove(s *sharedSet, offers map[string]*offer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for service, o := range offers {
		r.services[service] = slices.DeleteFunc(r.services[service], func(other *offer) bool { return other == o })
		if len(r.services[service]) == 0 {
			delete(r.services, service)
		}
	}
	r.count(s.Set, offers, -1)
	if s.workers--; s.workers == 0 {
		delete(r.sets, s.hash)
		r.free += s.size
	}
}

// View is a Registry as one client sees it: the services with a method that it may see, their
// files, and what those import. It must not be used concurrently.
type View struct {
	r       *Registry
	visible func(function string) bool
	// last is the service whose files gave the last answer. They are searched first, because
	// unrelated workers may use the same names.
	last string
}

// View returns a View that asks visible anew for each request.
func (r *Registry) View(visible func(function string) bool) *View {
	return &View{r: r, visible: visible}
}

// sets returns the Set of each visible service, from its newest worker. Workers of this balancer
// have precedence.
func (v *View) sets() map[string]*Set {
	sets := map[string]*Set{}
	v.r.linked.collect(sets, v.visible)
	v.r.collect(sets, v.visible)
	return sets
}

func (r *Registry) collect(sets map[string]*Set, visible func(function string) bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for service, offers := range r.services {
		for _, o := range slices.Backward(offers) {
			if o.isVisible(service, visible) {
				sets[service] = o.set
				break
			}
		}
	}
}

// isVisible reports whether a client may see some method of the offer. A route stands for all methods of its service.
func (o *offer) isVisible(service string, visible func(function string) bool) bool {
	if slices.ContainsFunc(o.methods, visible) {
		return true
	}
	route := method.Route(service)
	return slices.Contains(o.methods, route) &&
		o.set.hasMethod(service, func(name string) bool { return visible(route + name) })
}

// Services returns the names of the services, in order.
func (v *View) Services() []string { return slices.Sorted(maps.Keys(v.sets())) }

// File returns the encoded file with a path, followed by its imports; nil if there is none.
func (v *View) File(path string) [][]byte {
	return v.search(v.sets(), func(s *Set) *file { return s.files[path] })
}

// Symbol is like File, for the file that defines a full name. A service and its methods are
// described by a worker that offers the service.
func (v *View) Symbol(name string) [][]byte {
	if len(name) > maxSymbol {
		return nil
	}
	sets := v.sets()
	if parent := name[:max(strings.LastIndexByte(name, '.'), 0)]; sets[name] != nil {
		v.last = name
	} else if sets[parent] != nil {
		v.last = parent
	}
	return v.search(sets, func(s *Set) *file { return s.defining(name) })
}

func (v *View) search(sets map[string]*Set, find func(*Set) *file) [][]byte {
	reached := map[*file]bool{} // from the files of visible services
	for _, service := range append([]string{v.last}, slices.Sorted(maps.Keys(sets))...) {
		s := sets[service]
		if s == nil {
			continue
		}
		f := find(s)
		if f == nil {
			continue
		}
		if s.withImports(s.defining(service), reached); reached[f] {
			v.last = service
			return s.withImports(f, map[*file]bool{})
		}
	}
	return nil
}
