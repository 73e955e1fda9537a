package balance

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"reparto/internal/core/balance/ring"
)

// Offer describes the free slots of the workers that offer the same functions and have
// the same limit.
type Offer struct {
	Functions  []string // in ascending order
	Free       int      // 0 if all slots are taken
	MaxPayload int      // the largest payload that they accept, in bytes; 0: any
	Repeatable []string // as in Registration, in ascending order
	Exclusive  []string // likewise
	Notes      bool     // as in Registration
	Saves      bool     // as in Registration
	Pages      bool     // as in Registration
	Repeats    bool     // as in Registration
	Forwards   bool     // as in Registration
	// Tag is as in Registration. A worker with a tag has an offer of its own.
	Tag string
	// Key identifies the offer in SetBids.
	Key string
	// Reserved counts the slots beside Free that only a task of that balancer may take.
	Reserved map[Bidder]int
}

// OfferOf returns the Offer of the workers that register like this one, without free slots.
func OfferOf(r *Registration) Offer {
	return Offer{
		Functions: sortedCopy(r.Functions), Repeatable: sortedCopy(r.Repeatable), Exclusive: sortedCopy(r.Exclusive),
		MaxPayload: r.MaxPayload, Notes: r.Notes, Saves: r.Saves, Pages: r.Pages, Repeats: r.Repeats,
		Forwards: r.Forwards, Tag: r.Tag,
	}
}

// offers groups the workers of this balancer, so that changes are noticed which other
// balancers must know. Workers that are always busy cost nothing.
type offers struct {
	groups  map[string]*offerGroup
	changed bool
}

// offerGroup is the sessions that offer the same functions and have the same limit.
type offerGroup struct {
	all        *offers
	key        string
	functions  []string // in ascending order
	repeatable []string // likewise
	exclusive  []string // likewise
	capacity   ring.Capacity
	forwards   bool
	tag        string
	sessions   int
	available  int // sessions with a free slot
	// Set by Offers: the sessions that take tasks, and their free slots.
	active, free int
	offeredAs    string // likewise: its Offer.Key
}

func offerKey(functions, repeatable, exclusive []string, c ring.Capacity, forwards bool, tag string) string {
	key := strconv.FormatInt(int64(c), 10) + " " + strings.Join(functions, " ") + "  " + strings.Join(repeatable, " ")
	if len(exclusive) > 0 {
		key += " !" + strings.Join(exclusive, " ")
	}
	if tag != "" {
		key += " ~" + tag
	}
	if forwards {
		return "forwards " + key
	}
	return key
}

// sortedCopy allocates at most once, whereas slices.Sorted also does so for no names.
func sortedCopy(names []string) []string {
	names = slices.Clone(names)
	slices.Sort(names)
	return names
}

func (o *offers) join(ses *Session) {
	functions, repeatable, exclusive := sortedCopy(ses.Functions), sortedCopy(ses.Repeatable), sortedCopy(ses.Exclusive)
	key := offerKey(functions, repeatable, exclusive, ses.capacity(), ses.Forwards, ses.Tag)
	g := o.groups[key]
	if g == nil {
		if o.groups == nil {
			o.groups = map[string]*offerGroup{}
		}
		g = &offerGroup{
			all: o, key: key, functions: functions, repeatable: repeatable, exclusive: exclusive,
			capacity: ses.capacity(), forwards: ses.Forwards, tag: ses.Tag,
		}
		o.groups[key], o.changed = g, true
	}
	g.sessions++
	ses.group = g
}

func (o *offers) leave(ses *Session) {
	g := ses.group
	g.sessions--
	if g.sessions == 0 {
		delete(o.groups, g.key)
		o.changed = true
	}
}

// setAvailable records that a session of the group has got a free slot, or has none any
// more.
func (g *offerGroup) setAvailable(free bool) {
	was := g.available
	if free {
		g.available++
	} else {
		g.available--
	}
	if was == 0 || g.available == 0 {
		g.all.changed = true
	}
}

// OffersChanged reports whether the free slots of an Offer have left or reached 0, or
// other functions are offered, since the last call.
func (s *State) OffersChanged() bool {
	was := s.sessions.offers.changed
	s.sessions.offers.changed = false
	return was
}

// Offers describes the slots of the workers of this balancer, for other balancers. It
// leaves out paused functions. During a shutdown there are none.
func (s *State) Offers() []Offer {
	if s.draining {
		return nil
	}
	for _, g := range s.sessions.offers.groups {
		g.active, g.free = 0, 0
	}
	for _, ses := range s.sessions.all {
		if ses != nil && ses.group != nil && ses.takesTasks() {
			ses.group.active++
			ses.group.free += ses.free() - ses.heldSlots()
		}
	}
	isPaused := func(name string) bool { return s.functions[name].paused }
	list := offerList{places: map[string]int{}}
	for _, key := range slices.Sorted(maps.Keys(s.sessions.offers.groups)) {
		g := s.sessions.offers.groups[key]
		if g.active == 0 {
			continue
		}
		if offered := list.add(g, g.free, isPaused); offered != "" {
			g.offeredAs = offered
		}
	}
	// Held slots are offered for the other functions of their workers. Such an offer stays between two holds, or the
	// other balancers would register a session for each hold.
	for _, ses := range s.sessions.all {
		if ses == nil || ses.group == nil || !ses.takesTasks() {
			continue
		}
		if held := s.Failing.heldFunctions(ses); len(held) > 0 {
			list.add(ses.group, ses.heldSlots(), func(name string) bool { return held[name] || isPaused(name) })
		}
	}
	s.Bidding.addReservations(list.all, list.places)
	return list.all
}

// offerList collects the result of Offers.
type offerList struct {
	all    []Offer
	places map[string]int // by Offer.Key
}

// add offers free slots of a group for those of its functions that are not left out. It returns the key of the offer,
// or "" if no function remains.
func (l *offerList) add(g *offerGroup, free int, isLeftOut func(function string) bool) (key string) {
	functions := slices.DeleteFunc(slices.Clone(g.functions), isLeftOut)
	if len(functions) == 0 {
		return ""
	}
	key, repeatable, exclusive := g.key, g.repeatable, g.exclusive
	if len(functions) < len(g.functions) {
		repeatable = slices.DeleteFunc(slices.Clone(repeatable), isLeftOut)
		exclusive = slices.DeleteFunc(slices.Clone(exclusive), isLeftOut)
		key = offerKey(functions, repeatable, exclusive, g.capacity, g.forwards, g.tag)
	}
	if i, same := l.places[key]; same { // the groups differ only in functions that are left out
		l.all[i].Free += free
		return key
	}
	l.places[key] = len(l.all)
	l.all = append(l.all, Offer{
		Functions: functions, Free: free, MaxPayload: g.capacity.Bytes(), Repeatable: repeatable, Exclusive: exclusive,
		Notes: g.capacity.Inputs(), Saves: g.capacity.Saves(), Pages: g.capacity.Pages(), Key: key,
		Repeats: g.capacity.Repeats(), Forwards: g.forwards, Tag: g.tag,
	})
	return key
}
