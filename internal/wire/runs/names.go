package runs

import (
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Names returns the names from which the focus can be retried, in the order in which its handler has saved them.
// The last is the step whose error has ended it, if that was never saved. The place of a child among the steps
// follows from their times. The sleeps that SDKs add for timeouts and tries are left out.
func (r *Run) Names() (names []string) {
	children := slices.SortedFunc(slices.Values(r.Nodes[0].Children), Compare)
	addChildren := func(before time.Time) {
		for ; len(children) > 0 && (before.IsZero() || children[0].Enqueued.Before(before)); children = children[1:] {
			if name := children[0].Name; name != "" {
				names = append(names, name)
			}
		}
	}
	for _, s := range r.focus.GetSteps() {
		if start := timeOf(s.GetStartTime()); !start.IsZero() {
			addChildren(start)
		}
		if !addedSleep.MatchString(s.GetName()) {
			names = append(names, s.GetName())
		}
	}
	addChildren(time.Time{})
	if failed := r.focus.GetFailure().GetStep(); failed != "" && !slices.Contains(names, failed) {
		names = append(names, failed)
	}
	return lastOfEach(names)
}

// lastOfEach removes the earlier places of a name. The children that a retry has replaced still have theirs.
func lastOfEach(names []string) (unique []string) {
	last := make(map[string]int, len(names))
	for i, name := range names {
		last[name] = i
	}
	for i, name := range names {
		if last[name] == i {
			unique = append(unique, name)
		}
	}
	return unique
}

// The names that the SDKs give to their own sleeps; see TIMEOUTS in worker.proto.
var (
	addedSleep = regexp.MustCompile(`.~(retry/\d+|timeout(/\d+)?)$`)
	retrySleep = regexp.MustCompile(`^(.+)~retry/(\d+)$`)
)

// FailedTry returns the step and the number of its try after which a SleepRow waits; "" for any other row.
func (r *Row) FailedTry() (step string, try int) {
	found := retrySleep.FindStringSubmatch(r.Name)
	if r.Kind != SleepRow || found == nil {
		return "", 0
	}
	try, _ = strconv.Atoi(found[2]) // the highest number if it is too long
	return found[1], try
}
