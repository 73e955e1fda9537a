package balance

import (
	"fmt"
	"slices"
	"strings"

	"reparto/internal/core/task"
)

// This file has a small model of the link between balancers, for the simulation. It
// keeps only the rules on which State relies:
//
//   - A conversation begins with a Hello of the owner. The peer's reply lists all tasks
//     that it still has of this owner, and the owner claims them.
//   - The messages of a conversation are numbered. After a gap nothing more is accepted;
//     a new conversation makes up for the lost messages.
//   - The peer keeps a result until the owner has acknowledged it.

// message is sent from one node to another. Only some of its fields are set.
type message struct {
	from, to          *node
	conversation, seq int

	hello bool // from the owner, to begin a conversation

	// From the owner.
	assign []Effect
	cancel []uint64
	acked  []uint64

	// From the peer. running is set in the reply to hello.
	reply    bool
	running  []Claim
	results  []Result
	returned []uint64
	lost     []Loss
	offers   []Offer
}

// peerLink is an owner's end of its link to a peer.
type peerLink struct {
	conversation, sent, received int
	up                           bool // the peer has replied to hello
	sessions                     map[string]*Session
	first                        *Session            // has the claims
	assignedTo                   map[uint64]*Session // by token
	next                         message             // what waits to be sent
}

// ownerLink is a peer's end of its link to an owner.
type ownerLink struct {
	conversation, sent, received int
	tasks                        map[uint64]*foreignTask // by the owner's token
	next                         message
}

type foreignTask struct {
	claim  Claim
	ref    Ref
	result *Result // once it has finished, until it is acknowledged
}

func (n *node) send(m message, to *node, conversation int, seq *int) {
	m.from, m.to, m.conversation, m.seq = n, to, conversation, *seq
	*seq++
	n.net.wire = append(n.net.wire, m)
}

// hello begins a new conversation with a peer.
func (n *node) hello(peer *node) {
	l := n.peers[peer]
	l.conversation++
	l.sent, l.received, l.up = 0, 0, false
	n.send(message{hello: true}, peer, l.conversation, &l.sent)
}

// lose ends the sessions of a peer that was silent for too long.
func (n *node) lose(peer *node) {
	l := n.peers[peer]
	var all []Leaving
	for _, ses := range l.sessions {
		all = append(all, Leaving{Session: ses, Unsent: l.unsent()})
	}
	l.conversation++ // what the peer still sends is of no use
	l.up, l.sessions, l.next = false, map[string]*Session{}, message{}
	n.s.Leave(n.net.now, all...)
}

func (l *peerLink) unsent() (tokens []uint64) {
	for i := range l.next.assign {
		tokens = append(tokens, l.next.assign[i].Token)
	}
	return tokens
}

// flush sends what waits to be sent to every other node.
func (n *node) flush() {
	for _, other := range n.net.nodes {
		if l := n.peers[other]; l != nil && l.up && len(l.next.assign)+len(l.next.cancel)+len(l.next.acked) > 0 {
			n.send(l.next, other, l.conversation, &l.sent)
			l.next = message{}
		}
		if l := n.owners[other]; l != nil && l.conversation > 0 {
			l.next.offers = n.s.Offers()
			n.send(l.next, other, l.conversation, &l.sent)
			l.next = message{}
		}
	}
}

// receive handles a message, which may be late, repeated or out of order.
func (n *node) receive(m *message) {
	if m.hello || len(m.assign)+len(m.cancel)+len(m.acked) > 0 {
		n.receiveFromOwner(n.owners[m.from], m)
	} else {
		n.receiveFromPeer(n.peers[m.from], m)
	}
}

func (n *node) receiveFromOwner(l *ownerLink, m *message) {
	if m.hello && m.conversation > l.conversation {
		l.conversation, l.sent, l.received, l.next = m.conversation, 0, 1, message{}
		reply := message{reply: true, offers: n.s.Offers()}
		for _, token := range n.net.sorted(l.tasks) {
			f := l.tasks[token]
			f.claim.Finished = f.result != nil
			reply.running = append(reply.running, f.claim)
			if f.result != nil {
				l.next.results = append(l.next.results, *f.result)
			}
		}
		n.send(reply, m.from, l.conversation, &l.sent)
		return
	}
	if m.hello || m.conversation != l.conversation || m.seq != l.received {
		return
	}
	l.received++
	for i := range m.assign {
		e := &m.assign[i]
		t := &task.Task{
			ID: e.TaskID, Foreign: int32(e.Attempt), Key: e.Task.Key, Function: e.Task.Function, Payload: e.Task.Payload,
			Deadline: e.Task.Deadline, MaxAttempts: 1, Owner: m.from.name,
		}
		if e.Task.AttemptMargin > 0 {
			t.AttemptTimeout = e.Task.Deadline.Sub(n.net.now) - e.Task.AttemptMargin
		}
		ref, err := n.s.SubmitForeign(n.net.now, t)
		if err != nil {
			l.next.returned = append(l.next.returned, e.Token)
			continue
		}
		f := &foreignTask{claim: Claim{TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token}, ref: ref}
		l.tasks[e.Token], n.foreign[ref] = f, l
	}
	for _, token := range m.cancel {
		if f := l.tasks[token]; f != nil {
			n.s.Stop(n.net.now, f.ref, task.CancelSuperseded)
		}
	}
	for _, token := range m.acked {
		delete(l.tasks, token)
	}
}

// finishForeign passes the outcome of a foreign task to its owner.
func (n *node) finishForeign(l *ownerLink, e *Effect) {
	delete(n.foreign, e.Ref)
	for token, f := range l.tasks {
		if f.ref != e.Ref {
			continue
		}
		o := &e.Outcome
		switch {
		case o.State != task.Succeeded && o.State != task.Failed:
			delete(l.tasks, token)
			l.next.returned = append(l.next.returned, token)
			return
		case o.Failure != nil && o.Failure.Reason == task.ReasonWorkerLost:
			delete(l.tasks, token)
			l.next.lost = append(l.next.lost, Loss{token, o.WorkerID, o.LossCounted})
			return
		}
		f.result = &Result{TaskID: e.TaskID, Attempt: f.claim.Attempt, Token: token, Output: o.Result, Failure: o.Failure}
		l.next.results = append(l.next.results, *f.result)
		return
	}
	n.net.fail("%s ran %s for nobody", n.name, e.TaskID)
}

func (n *node) receiveFromPeer(l *peerLink, m *message) {
	if m.conversation != l.conversation || m.seq != l.received || m.reply == l.up {
		return
	}
	l.received++
	if m.reply {
		n.attach(l, m)
	}
	for i := range m.results {
		r := &m.results[i]
		n.s.Result(n.net.now, l.sessionOf(r.Token), r)
		l.next.acked = append(l.next.acked, r.Token)
	}
	n.setSlots(l, m)
	for _, token := range m.returned {
		n.s.Handovers.Return(n.net.now, l.sessionOf(token), []uint64{token})
	}
	for _, loss := range m.lost {
		n.s.Handovers.Lose(n.net.now, l.sessionOf(loss.Token), loss)
	}
}

func (l *peerLink) sessionOf(token uint64) *Session {
	if ses := l.assignedTo[token]; ses != nil && ses.index >= 0 {
		return ses
	}
	return l.first
}

func sessionKey(o *Offer) string { return fmt.Sprint(strings.Join(o.Functions, "-"), o.MaxPayload) }

// attach replaces the sessions of a peer by new ones. The first one claims all tasks.
func (n *node) attach(l *peerLink, m *message) {
	old, unsent := l.sessions, l.unsent()
	l.up, l.sessions, l.assignedTo, l.next = true, map[string]*Session{}, map[uint64]*Session{}, message{}
	if len(m.offers) == 0 {
		m.offers = []Offer{{Functions: []string{"none"}}}
	}
	for i := range m.offers {
		o := &m.offers[i]
		key := sessionKey(o)
		r := Registration{WorkerID: m.from.name + "." + key, Node: m.from.name, Functions: o.Functions, Slots: o.Free, MaxPayload: o.MaxPayload}
		if i == 0 {
			r.Running = m.running
		}
		if err := r.Check(); err != nil {
			n.net.fail("%v", err)
		}
		ses := n.s.Replace(n.net.now, r, Leaving{Session: old[key], Unsent: unsent})
		l.sessions[key] = ses
		if i == 0 {
			l.first = ses
		}
		delete(old, key)
	}
	for _, key := range n.net.sortedKeys(old) {
		n.s.Leave(n.net.now, Leaving{Session: old[key], Unsent: unsent})
	}
}

func (n *node) setSlots(l *peerLink, m *message) {
	for _, key := range n.net.sortedKeys(l.sessions) {
		i := slices.IndexFunc(m.offers, func(o Offer) bool { return sessionKey(&o) == key })
		free := 0
		if i >= 0 {
			free = m.offers[i].Free
		}
		n.s.Handovers.SetSlots(n.net.now, l.sessions[key], free)
	}
}
