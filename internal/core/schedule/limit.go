package schedule

// GivenLimits are the values of RunsLeft that puts have given since the schedule got its times. They tell a put that
// repeats a limit, as at each start of a program, from one that changes it.
//
// They need no format of their own: a balancer of 0.13.0 drops them, and Recount then keeps the lower count.
type GivenLimits struct {
	// Usual is the limit of the last put without a version; nil if it is unknown.
	Usual *int64 `json:"usual,omitzero"`
	// Renewed is the limit of the last put with a version. It does not replace Usual, since that put may be an
	// operator's, or may only write back the count that it has read.
	Renewed *int64 `json:"renewed,omitzero"`
}

// Recount notes the limit of d, and returns d with the RunsLeft that a put must store. Call it before Put. A put that
// repeats the times and a given limit never raises the count, unless it renews the schedule.
func (s *Schedule) Recount(d Definition, renews bool) Definition {
	limit, given := d.RunsLeft, &s.Given
	continues := s.Limited && s.sameTicks(d.Timing)
	switch {
	case !d.Limited:
		*given = GivenLimits{}
	case continues && renews:
		if given.Usual == nil && limit != s.RunsLeft {
			given.Usual = &limit
		}
		given.Renewed = &limit
	case continues && given.mayHave(limit):
		given.Usual, d.RunsLeft = &limit, min(limit, s.RunsLeft)
	default:
		*given = GivenLimits{Usual: &limit}
	}
	return d
}

// mayHave reports whether an earlier put has given the limit, or whether that is unknown.
func (g GivenLimits) mayHave(limit int64) bool {
	isRenewed := g.Renewed != nil && *g.Renewed == limit
	return g.Usual == nil || *g.Usual == limit || isRenewed
}
