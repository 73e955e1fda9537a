package sim

import "slices"

const oneHolder promise = "29 a unique value has one holder"

// uniqueCases counts the acknowledged requests: those that were judged, and those that a setback excuses.
type uniqueCases struct{ stored, dropped, excused int }

// holds reports whether a version of the request's task still has its value.
func (r *uniqueRequest) holds(v *version) bool {
	return v.unfinished() && (r.claim.function == untilEnd || len(v.attempts) == 0)
}

// surelyHeld returns when the request's task has surely held its value: from its first write to the next that may
// have freed the value.
func (r *uniqueRequest) surelyHeld(h *history) (held span, ever bool) {
	versions := h.versionsOf(r.id)
	first := slices.IndexFunc(versions, func(v *version) bool { return v.new && v.sure })
	if first < 0 || !r.holds(versions[first]) {
		return held, false
	}
	held = span{versions[first].to, never}
	if end := slices.IndexFunc(versions[first:], func(v *version) bool { return !r.holds(v) }); end >= 0 {
		held.to = versions[first+end].from
	}
	if slices.ContainsFunc(h.setbacks, versions[first].overlaps) {
		return held, false
	}
	return held, held.from < held.to
}

// mayHaveHeld reports whether the request's task may have held its value at some time of a span. One that starts at
// once holds it during its first write.
func (r *uniqueRequest) mayHaveHeld(h *history, during span) bool {
	stored := h.stored[r.id]
	arrives := func(v *version) bool { return v.new && v.overlaps(during) }
	return slices.ContainsFunc(stored.versions, arrives) || slices.ContainsFunc(stored.mayBe(r.holds), during.overlaps)
}

// check runs after the world has ended.
func (u *uniqueLoad) check(f *findings, cases *uniqueCases) {
	byID := map[string]*uniqueRequest{}
	for _, r := range u.requests {
		byID[r.id] = r
	}
	for i, r := range u.requests {
		f.checkOnlyHolder(r, u.requests[:i])
		switch {
		case r.answer == "":
			continue
		case slices.ContainsFunc(f.history.setbacks, r.overlaps):
			cases.excused++
			continue
		case r.answer == r.id:
			cases.stored++
		default:
			cases.dropped++
		}
		u.checkAnswer(f, r, byID[r.answer])
	}
}

// checkOnlyHolder: no two tasks hold one value at a time.
func (f *findings) checkOnlyHolder(r *uniqueRequest, others []*uniqueRequest) {
	held, ever := r.surelyHeld(f.history)
	for _, o := range others {
		if !ever || o.claim != r.claim {
			continue
		}
		if also, ever := o.surelyHeld(f.history); ever && also.overlaps(held) {
			f.report(oneHolder, nil, "%s holds %v during %v, and %s during %v", r.id, r.claim, held, o.id, also)
		}
	}
}

// checkAnswer: the task in an answer runs. If a request was dropped for it, it has held the same value during the
// call. So with untilStart, its handler sees what the caller did before.
func (u *uniqueLoad) checkAnswer(f *findings, r, holder *uniqueRequest) {
	h, starts := f.history, u.starts[r.answer]
	problem := ""
	switch {
	case holder == nil || holder.claim != r.claim:
		problem = "has another value"
	case len(starts) == 0:
		problem = "has never run"
	case holder == r:
	case r.claim.function == untilStart && slices.Max(starts) < r.from:
		problem = "had started before"
	case len(h.setbacks) == 0 && !holder.mayHaveHeld(h, r.span):
		problem = "did not hold the value then"
	}
	if problem != "" {
		f.report(oneHolder, nil, "%s was answered during %v with %s, which %s: %v",
			r.id, r.span, r.answer, problem, h.versionsOf(r.answer))
	}
}
