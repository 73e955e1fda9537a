package main

import (
	"fmt"
	"math"
)

// worst returns the lowest share that a system has in the rows for these days, and the name of that day. The share is
// a dash if a row was not measured, since that one may be the worst.
func (r *results) worst(system, slots string, of []day) (share, trouble string) {
	lowest := math.Inf(1)
	for _, d := range of {
		values := r.values[[2]string{d.rowName(slots), system}]
		if len(values) == 0 {
			return "–", d.name
		}
		if median(values) < lowest {
			lowest, trouble = median(values), d.name
		}
	}
	return percent(lowest), trouble
}

func badDayHeadline(r results) string {
	ours, trouble := r.worst(recommendedReparto, rightSlots, daysWithRightSlots)
	retrying, _ := r.worst(retryingReparto, rightSlots, daysWithRightSlots)
	theirs, _ := r.worst(tunedHAProxy, rightSlots, daysWithRightSlots)
	oursUnset, _ := r.worst(recommendedReparto, defaultSlots, days)
	theirsUnset, _ := r.worst(tunedHAProxy, defaultSlots, days)
	successes := fmt.Sprintf("With the [recommended settings](%s#recommended-settings), "+
		"%s of the possible calls succeed on the worst of our bad days (%s). "+
		"If handlers ask for retries, the worst is %s; for a tuned HAProxy, which also retries, it is %s. "+
		"If you don't set the workers' slots, the worst is %s, and %s for HAProxy.",
		settingsPage, ours, trouble, retrying, theirs, oursUnset, theirsUnset)

	hits := func(row, system string) string { return r.cell(row, column{system, percent}) }
	calm, full := calmCacheDay.rowName(spareSlotsName), backlogCacheDay.rowName(rightSlots)
	caches := fmt.Sprintf("Balanced by key, %s of calls find their worker's cache, and %s with HAProxy's hash. "+
		"With a backlog and no spare slots, %s do, and %s with HAProxy.",
		hits(calm, recommendedReparto), hits(calm, tunedHAProxy), hits(full, recommendedReparto), hits(full, tunedHAProxy))
	return successes + "\n\n" + caches
}

func streamsHeadline(r results) string {
	direct := r.values[[2]string{streamsRow(manyStreams, noFrontName), pieceDelay.title}]
	added := func(front string) string {
		delays := r.values[[2]string{streamsRow(manyStreams, front), pieceDelay.title}]
		if len(direct) == 0 || len(delays) == 0 {
			return "–"
		}
		return duration(median(delays) - median(direct))
	}
	cost := func(front string) string { return r.cell(streamsRow(manyStreams, front), pieceCost) }
	return fmt.Sprintf("With %d streamed answers at once, Reparto delays each piece by %s, and spends %s of processor "+
		"time on it. In front of an HTTP server, that is %s and %s; HAProxy needs %s and %s.",
		manyStreams, added(handlerName), cost(handlerName), added(forwardName), cost(forwardName),
		added(haproxyName), cost(haproxyName))
}

func requestsHeadline(r results) string {
	return fmt.Sprintf("Reparto forwards %s small requests a second to an HTTP server, or %s on kept connections; "+
		"HAProxy forwards %s.", r.cell(forwardName, replyRate), r.cell(keptName, replyRate), r.cell(haproxyName, replyRate))
}
