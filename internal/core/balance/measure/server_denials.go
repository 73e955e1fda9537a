package measure

import "time"

// A server that answers 401 or 403 may be right: in exact turns, a caller with a wrong key can meet the same server
// every time. So a server is blamed only if the other servers accept the callers that it denies.

const (
	// denialWitnesses is how many of a server's denials must have been contradicted by another server.
	denialWitnesses = 4
	// remembered is how many credentials, and how many requests, acceptances holds.
	remembered = 32
	// acceptanceLasts is for how long an accepted request shows that the servers of a function can accept one.
	acceptanceLasts = 5 * time.Minute
)

// ServerDenials says that a server has denied Count requests in a row, while other servers have accepted the callers.
type ServerDenials struct {
	WorkerID string
	// Status is that of the latest denial: 401 or 403.
	Status, Count int
}

// acceptances remembers some of the latest answers with a status below 400.
type acceptances struct {
	answers               int64 // with any status; it numbers them
	credentials, requests acceptedHashes
	last                  time.Time // of the latest one
	// deniedKnown says that credentials which were once accepted have been denied since last.
	deniedKnown bool
}

// acceptedHashes has the number of the answer that last accepted each hash. A hash displaces another in its place.
type acceptedHashes [remembered]acceptedHash

type acceptedHash struct {
	hash   uint64
	answer int64
}

func (h *acceptedHashes) put(hash uint64, answer int64) {
	h[hash%remembered] = acceptedHash{hash, answer}
}

// hasAfter reports whether a hash was accepted after the answer with this number.
func (h *acceptedHashes) hasAfter(hash uint64, answer int64) bool {
	found := h[hash%remembered]
	return found.hash == hash && found.answer > answer
}

func (c *acceptances) add(now time.Time, a Answer) {
	c.answers++
	switch {
	case a.Status < 400:
		c.credentials.put(a.Credentials, c.answers)
		c.requests.put(a.Request, c.answers)
		c.last, c.deniedKnown = now, false
	case isDenial(a.Status) && c.credentials.hasAfter(a.Credentials, 0):
		c.deniedKnown = true
	}
}

// DenyOnlyStrangers reports whether the servers have accepted a request lately, and have since denied only credentials
// that they are not known to have accepted. Such denials are the callers' fault.
func (s *Servers) DenyOnlyStrangers(now time.Time) bool {
	return s != nil && now.Sub(s.accepted.last) < acceptanceLasts && !s.accepted.deniedKnown
}

// denialSpell counts the denials of one server since its last other answer.
type denialSpell struct {
	count, status int
	// witnesses counts the denials that another server has contradicted. Each needs an acceptance after the answer
	// with the number since, which is the first denial, or the latest one that was contradicted.
	witnesses int
	since     int64

	keys, requests commonValue
	first, last    time.Time
}

func (d *denialSpell) isOn(now time.Time) bool { return d.count > 0 && now.Sub(d.last) < troubleLasts }

// add counts an answer, after accepted has counted it.
func (d *denialSpell) add(now time.Time, a Answer, accepted *acceptances) {
	if !isDenial(a.Status) {
		*d = denialSpell{}
		return
	}
	if !d.isOn(now) {
		*d = denialSpell{
			since: accepted.answers, keys: commonValue{first: a.Key}, requests: commonValue{first: a.Request}, first: now,
		}
	}
	d.count++
	d.status, d.last = a.Status, now
	d.keys.add(a.Key)
	d.requests.add(a.Request)
	// A caller may lack the right to one URL. So as long as only that URL was denied, the same URL must be accepted.
	acceptsCaller := d.requests.varies && accepted.credentials.hasAfter(a.Credentials, d.since)
	if acceptsCaller || accepted.requests.hasAfter(a.Request, d.since) {
		d.witnesses++
		d.since = accepted.answers
	}
}

// Denials returns the servers that deny the callers which the others accept, in order of ID.
func (s *Servers) Denials(now time.Time) (all []ServerDenials) {
	if s == nil {
		return nil
	}
	for _, id := range s.workerIDs() {
		d := &s.suspects[id].denials
		isContradicted := d.count >= denialStreak && d.witnesses >= denialWitnesses
		if isContradicted && d.isOn(now) && !s.blamesKey(d.keys, d.first) {
			all = append(all, ServerDenials{WorkerID: id, Status: d.status, Count: d.count})
		}
	}
	return all
}
