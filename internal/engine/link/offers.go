package link

import (
	"fmt"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
	"reparto/internal/wire/method"
)

// offers describes the free slots of this balancer's workers to others.
type offers struct {
	known map[string]*linkpb.Offer // by functions and limit
	now   []*linkpb.Offer          // those that exist now
	last  uint32
	// keys and reserved have the Key and the Reserved of those that exist, by ID.
	keys     map[uint32]string
	reserved map[uint32]map[dispatch.Bidder]int
	// read is when they were last read from the backend, and cost how long that took.
	read time.Time
	cost time.Duration
	// descriptions are the descriptors of the offers' gRPC methods, here and at the peers.
	descriptions descriptions
}

// Where there are thousands of workers, reading their offers takes long. If it takes more
// than cheapOffers, only one part in maxOfferShare of the time is spent on it.
const (
	cheapOffers   = 50 * time.Microsecond
	maxOfferShare = 20
)

// refreshOffers reads the free slots, unless that would take too much time. Then a report
// with the exact numbers follows soon. The caller holds l.mu.
func (l *Link) refreshOffers() {
	o := &l.offers
	age := time.Since(o.read)
	switch {
	case o.cost < cheapOffers || age >= maxOfferShare*o.cost:
		l.readOffers()
	case age > o.cost:
		loop.Wake(l.reportSoon)
	}
}

// readOffers reads the free slots from the backend. The caller holds l.mu.
func (l *Link) readOffers() {
	o, began := &l.offers, time.Now()
	if len(o.known) > 2*len(o.now)+maxUnusedOffers {
		o.known = nil // drop those of workers that have left; the next ones get new IDs
	}
	for _, f := range o.now {
		f.Free = 0
	}
	o.now = o.now[:0]
	clear(o.keys)
	clear(o.reserved)
	for _, f := range l.backend.Offers() {
		known := o.of(f)
		if known.MaxPayloadBytes == 0 {
			known.MaxPayloadBytes = int64(l.maxPayloadOf(f.Functions))
		}
		known.Free = int32(f.Free)
		o.now = append(o.now, known)
		if o.keys[known.Id] = f.Key; f.Reserved != nil {
			o.reserved[known.Id] = f.Reserved
		}
	}
	o.read = time.Now()
	o.cost = o.read.Sub(began)
}

// of returns the message for an offer, which is the same value each time. It has no free slots until readOffers.
func (o *offers) of(f dispatch.Offer) *linkpb.Offer {
	key := fmt.Sprint(f.MaxPayload, f.Functions, f.Repeatable, f.Exclusive,
		f.Notes, f.Saves, f.Pages, f.Repeats, f.Forwards, f.Tag)
	known := o.known[key]
	if known == nil {
		o.last++
		known = &linkpb.Offer{
			Id:              o.last,
			Functions:       f.Functions,
			Repeatable:      f.Repeatable,
			Exclusive:       f.Exclusive,
			Notes:           f.Notes,
			Saves:           f.Saves,
			Pages:           f.Pages,
			Repeats:         f.Repeats,
			Forwards:        f.Forwards,
			Tag:             f.Tag,
			MaxPayloadBytes: int64(f.MaxPayload),
			MaxBlobBytes:    int64(f.MaxPayload),
		}
		if o.known == nil {
			o.known = map[string]*linkpb.Offer{}
		}
		o.known[key] = known
	}
	return known
}

// maxPayloadOf returns the largest payload for workers that offer these functions, and have no limit of their own.
func (l *Link) maxPayloadOf(functions []string) int {
	most := l.backend.Limits().MaxPayload
	if method.HasUnary(functions) {
		return task.MaxMethodMessage(most)
	}
	return most
}

// reservedFor returns how many slots are reserved for an owner.
func (o *offers) reservedFor(b dispatch.Bidder) (n int) {
	for _, reserved := range o.reserved {
		n += reserved[b]
	}
	return n
}

// maxUnusedOffers is how many sets of functions are remembered that no worker offers.
const maxUnusedOffers = 100

// reportChange reports the free slots, and separately to those owners whose tasks run here:
// they need the exact number beside these tasks.
func (l *Link) reportChange() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.report()
	for _, o := range l.owners {
		if o.active || l.offers.reservedFor(o.bidder) > o.announced {
			o.answer()
		}
	}
}

// report sends the free slots to all balancers. The caller holds l.mu.
func (l *Link) report() {
	l.sendReport("")
	l.reports.record(time.Now(), l.offers.now, l.longestPause())
}

// sendReport sends the free slots to one balancer, or to all if the address is empty.
func (l *Link) sendReport(to string) {
	if l.up.IsZero() {
		return
	}
	l.readOffers()
	info := l.backend.Info()
	l.send(to, &linkpb.Message{Report: &linkpb.Report{
		Name: l.opt.Name, Offers: l.offers.now, Draining: info.Draining, Blobs: l.opt.Blobs,
		QuietMs: uint32(l.longestPause().Milliseconds()), Descriptions: l.descriptorsVersion(),
		SharedFate: l.opt.SharedFate, WorkerDraining: info.WorkerDraining, Away: awayToWire(l.backend.AwayWorkers()),
	}})
}
