package runs

import (
	"regexp"
	"slices"
	"strconv"
	"time"

	pb "reparto/gen/reparto/v1"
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

// MaybeUndone returns the steps and children that follow a clean-up, among the first of Names.
func (r *Run) MaybeUndone(kept []string) []string {
	cleanUps, effects := map[string]bool{}, map[string]bool{}
	for _, c := range r.Nodes[0].Children {
		cleanUps[c.Name], effects[c.Name] = c.CleanUp, !c.CleanUp
	}
	for _, s := range r.focus.GetSteps() {
		effects[s.GetName()] = s.GetKind() == pb.StepKind_STEP_KIND_STEP || s.GetKind() == pb.StepKind_STEP_KIND_CHECKPOINT
	}
	first := slices.IndexFunc(kept, func(name string) bool { return cleanUps[name] })
	if first < 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(kept[first:]), func(name string) bool { return !effects[name] })
}

// NewKeys returns the steps and children that have run, and that get new idempotency keys if a retry repeats these
// last of Names. Beside these, that concerns the failed steps after which no kept step was saved.
func (r *Run) NewKeys(repeated []string) (names []string) {
	const unsaved, keyed, other = 0, 1, 2
	kinds, isRepeated := map[string]int{}, map[string]bool{}
	for _, name := range repeated {
		isRepeated[name] = true
	}
	var lastKept time.Time
	note := func(name string, hasKey bool, saved time.Time) {
		kinds[name] = other
		if hasKey {
			kinds[name] = keyed
		}
		if !isRepeated[name] && !addedSleep.MatchString(name) {
			lastKept = latest(lastKept, saved)
		}
	}
	for _, c := range r.Nodes[0].Children {
		note(c.Name, !c.CleanUp, c.Enqueued)
	}
	var failed []string
	for _, s := range r.focus.GetSteps() {
		note(s.GetName(), s.GetKind() == pb.StepKind_STEP_KIND_STEP, timeOf(s.GetStartTime()))
		if found := retrySleep.FindStringSubmatch(s.GetName()); found != nil {
			failed = append(failed, found[1])
		}
	}
	for _, f := range r.focus.GetFailedSteps() {
		failed = append(failed, f.GetName())
		if f.GetKept() && timeOf(f.GetFailTime()).Before(lastKept) {
			kinds[f.GetName()] = other
		}
	}
	names = slices.DeleteFunc(slices.Clone(repeated), func(name string) bool { return kinds[name] == other })
	failed = slices.DeleteFunc(failed, func(name string) bool { return kinds[name] != unsaved })
	return lastOfEach(append(names, failed...))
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
