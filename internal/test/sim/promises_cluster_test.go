package sim

import "time"

// checkTroubleStaysApart: trouble with one function or home delays no other. The caller of a probe
// shares its client with tasks of all functions.
func (f *findings) checkTroubleStaysApart(s *story) {
	const quick = 2 * time.Second
	own := func(o *fault) bool { return o.target == s.probe || o.target == "" && o.kind != stopBroker }
	if s.probe != "" && s.sent.to-s.sent.from > quick && f.history.calm(span{s.sent.from - recovery, s.sent.to}, own) {
		f.report(troubleStaysApart, []*story{s}, "a plain Enqueue at %s has taken %v", s.probe, s.sent.to-s.sent.from)
	}
}

// checkTroubleIsReported: a balancer that is cut off from its store says so, and a healthy one does not.
func (f *findings) checkTroubleIsReported() {
	const noticed = 10 * time.Second
	for _, r := range f.history.reports {
		for _, o := range f.history.faults {
			cut := o.kind == stopStore || o.kind == cutStore && o.target == r.balancer
			if cut && o.from+noticed < r.from && r.to < o.to && !r.failing {
				f.report(troubleIsReported, nil, "%s reports no trouble at %v", r.balancer, r.span)
			}
		}
		if r.failing && f.history.quiet(r.span) {
			f.report(troubleIsReported, nil, "%s reports trouble at %v, without a fault", r.balancer, r.span)
		}
	}
}

// checkNoRightOutlives: an open call keeps no right that a new call would lack.
func (f *findings) checkNoRightOutlives() {
	h := f.history
	for _, at := range h.guest {
		if at-h.revoked > 2*time.Second && h.calm(span{h.revoked - time.Second, at}, anyFault) {
			f.report(noRightOutlives, nil, "the guest lost its right at %s, and has received something at %s", short(h.revoked), short(at))
		}
	}
}
