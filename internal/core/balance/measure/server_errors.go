package measure

import "time"

const (
	// A spell is a trouble from manyErrors errors, if they are over one in errorsOneIn of its answers.
	manyErrors, errorsOneIn = 8, 5
	// cleanAnswers is how many answers in a row without an error end a spell. A server that fails a fifth of its
	// requests has so many by chance after one error in a thousand.
	cleanAnswers = 32
	// A server is named if the other servers have given witnessAnswers answers during its spell, and its share of
	// errors is over blameFactor times theirs.
	witnessAnswers, blameFactor = 8, 2.5
)

// ServerErrors says that many of the latest answers had a status from 500.
type ServerErrors struct {
	// WorkerID names the server if the others do far better. Otherwise it is empty.
	WorkerID        string
	Errors, Answers int64
	// Status is that of the latest error.
	Status int
}

type tally struct{ answers, errors int64 }

func (t *tally) add(a Answer) {
	t.answers++
	if a.isError() {
		t.errors++
	}
}

func (t tally) minus(o tally) tally { return tally{t.answers - o.answers, t.errors - o.errors} }

func (t tally) errorShare() float64 { return float64(t.errors) / float64(max(t.answers, 1)) }

// errorSpell counts answers from an error on, until cleanAnswers in a row have had none, or troubleLasts has passed
// without one.
type errorSpell struct {
	tally
	clean       int // answers since the latest error
	status      int // of the latest error
	keys        commonValue
	first, last time.Time // of the errors
}

func (e *errorSpell) isOn(now time.Time) bool {
	return e.errors > 0 && e.clean < cleanAnswers && now.Sub(e.last) < troubleLasts
}

func (e *errorSpell) add(now time.Time, a Answer) {
	if !e.isOn(now) {
		if !a.isError() {
			return
		}
		*e = errorSpell{keys: commonValue{first: a.Key}, first: now}
	}
	e.tally.add(a)
	e.clean++
	if a.isError() {
		e.clean, e.status, e.last = 0, a.Status, now
		e.keys.add(a.Key)
	}
}

func (e *errorSpell) describe(workerID string) ServerErrors {
	return ServerErrors{WorkerID: workerID, Errors: e.errors, Answers: e.answers, Status: e.status}
}

func (s *Servers) isTrouble(now time.Time, e *errorSpell) bool {
	hasMany := e.errors >= manyErrors && e.errors*errorsOneIn > e.answers
	return hasMany && e.isOn(now) && !s.blamesKey(e.keys, e.first)
}

// Errors returns the servers that have far more errors than the others, in order of ID. If there are many errors and no
// such server, it returns one entry without a WorkerID.
func (s *Servers) Errors(now time.Time) (named []ServerErrors) {
	if s == nil {
		return nil
	}
	var unnamed *errorSpell
	for _, id := range s.workerIDs() {
		server := s.suspects[id]
		if !s.isTrouble(now, &server.errors) {
			continue
		}
		others := s.total.minus(server.before).minus(server.errors.tally)
		if others.answers >= witnessAnswers && server.errors.errorShare() > blameFactor*others.errorShare() {
			named = append(named, server.errors.describe(id))
		} else {
			unnamed = &server.errors
		}
	}
	if s.isTrouble(now, &s.all) {
		unnamed = &s.all
	}
	if len(named) == 0 && unnamed != nil {
		return []ServerErrors{unnamed.describe("")}
	}
	return named
}
