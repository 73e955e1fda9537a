package link

import (
	"slices"

	"reparto/internal/core/task"
)

// checkJournals opens new conversations after this balancer has adopted tasks: peers may
// run some of them for their earlier owner. So may this balancer itself. A new blob tag needs a new Hello too.
func (l *Link) checkJournals() {
	journals, blobTag := l.opt.Journals(), l.opt.BlobTag()
	if slices.Equal(journals, l.journals) && blobTag == l.blobTag {
		return
	}
	l.journals, l.blobTag = journals, blobTag
	if l.runsOwn() && l.peers[l.transport.Self()] == nil {
		l.addPeer(l.transport.Self(), l.opt.Name)
	}
	for _, p := range l.peers {
		p.hello()
	}
}

// runsOwn reports whether this balancer runs tasks for another one that it has adopted.
func (l *Link) runsOwn() bool {
	for _, o := range l.owners {
		for _, f := range o.tasks {
			if o.address != l.transport.Self() && slices.ContainsFunc(l.journals, func(j task.Journal) bool { return j.ID == f.journal }) {
				return true
			}
		}
	}
	return false
}
