package link

import (
	"time"

	linkpb "reparto/gen/reparto/link/v1"
)

// Descriptors holds the protobuf descriptors of workers, for reflection. Its methods must not block.
type Descriptors interface {
	// Version changes when the result of Own does. It is 0 while that is empty.
	Version() uint64
	// Own returns those of this balancer's workers.
	Own() *linkpb.Descriptions
	// Learn adds those of another balancer, until forget is called. It keeps their bytes.
	Learn(*linkpb.Descriptions) (forget func())
}

// describePause is the shortest time between two questions to one peer.
const describePause = 2 * time.Second

// descriptions is the state of the exchange of descriptors. Reports carry only their version, and a
// balancer asks for them when that has changed.
type descriptions struct {
	reported uint64                // the version in the last report to all
	ofPeers  map[string]*described // by address
}

// described is what is known of one peer's descriptors.
type described struct {
	have, want uint64 // versions
	asked      time.Time
	forget     func()
}

// descriptorsVersion returns the version for a report.
func (l *Link) descriptorsVersion() uint64 {
	if l.opt.Descriptors == nil {
		return 0
	}
	return l.opt.Descriptors.Version()
}

// heardVersion handles the version in a report.
func (l *Link) heardVersion(from string, version uint64) {
	d := l.offers.descriptions.ofPeers[from]
	if d == nil {
		if version == 0 || l.opt.Descriptors == nil {
			return
		}
		if l.offers.descriptions.ofPeers == nil {
			l.offers.descriptions.ofPeers = map[string]*described{}
		}
		d = &described{forget: func() {}}
		l.offers.descriptions.ofPeers[from] = d
	}
	d.want = version
	l.checkDescribed(from, d)
}

// checkDescriptions reports a new version, and repeats the questions that have no answer.
func (l *Link) checkDescriptions() {
	if version := l.descriptorsVersion(); version != l.offers.descriptions.reported {
		l.offers.descriptions.reported = version
		l.report()
	}
	for address, d := range l.offers.descriptions.ofPeers {
		l.checkDescribed(address, d)
	}
}

func (l *Link) checkDescribed(address string, d *described) {
	switch {
	case d.want == 0 || l.peers[address] == nil:
		d.forget()
		delete(l.offers.descriptions.ofPeers, address)
	case d.have != d.want && time.Since(d.asked) >= describePause:
		d.asked = time.Now()
		l.send(address, &linkpb.Message{Describe: &linkpb.Describe{}})
	}
}

func (l *Link) heardDescribe(from string) {
	if l.opt.Descriptors != nil {
		l.send(from, &linkpb.Message{Descriptions: l.opt.Descriptors.Own()})
	}
}

func (l *Link) heardDescriptions(from string, m *linkpb.Descriptions) {
	if d := l.offers.descriptions.ofPeers[from]; d != nil {
		forgetOld := d.forget // afterwards, so that no service is missing meanwhile
		d.have, d.want, d.forget = m.GetVersion(), m.GetVersion(), l.opt.Descriptors.Learn(m)
		forgetOld()
	}
}
