package console

import (
	"cmp"
	"errors"
	"fmt"
	"html/template"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/border/console/survey"
	"reparto/internal/engine/stall"
)

// maxOfAKind is how many problems of one kind a page shows, so that no kind hides the others.
const maxOfAKind = 8

// longWait is the wait from which a queued task is a problem.
const longWait = 30 * time.Second

// oldestMargin is how much younger than the oldest task those are that are listed with it. It also
// covers the time between the calls of a page.
const oldestMargin = 5 * time.Second

// problem is something that an operator should look at. Its exported fields are for templates.
type problem struct {
	// Key is unique within its Kind, which is a key of words.
	Kind, Key, Text, Path string
	Severe                bool
	Errors                []lastFailure
	// Oldest is the path of the tasks that have waited longest, or empty.
	Oldest string
	// Command is what cures it, and AfterCommand a sentence about that; either may be empty.
	Command, AfterCommand string
	LastError             recentError

	functions []string // those that it concerns
}

// lastFailure is the newest task with one type of error.
type lastFailure struct {
	Count, Path, Reason, Message string
	Time                         template.HTML
}

// problemsData is the data of the template "problems".
type problemsData struct {
	List []problem
	// Unchecked says what could not be examined. Only without it does an empty List mean none.
	Unchecked []string
}

// problems returns those of a function, or all for "".
func (p *page) problems(s *situation, function string) problemsData {
	d := problemsData{Unchecked: p.unchecked(s)}
	for _, kind := range []struct {
		found []problem
		rest  string // the page that shows all
	}{
		{p.balancerProblems(s), "/console/cluster"},
		{p.databaseProblems(s), "/console/cluster"},
		{p.poolProblems(s), "/console/functions"},
		{p.failingWorkerProblems(s), "/console/workers"},
		{p.cleanUpProblems(s), "/console/failures"},
		{p.failureProblems(s), "/console/failures"},
		{p.queueProblems(s), "/console/functions"},
		{p.workerProblems(s), "/console/workers"},
		{p.scheduleProblems(s), "/console/schedules"},
		{p.retryProblems(s), tasksPath("", "SCHEDULED")},
	} {
		found := slices.DeleteFunc(kind.found, func(x problem) bool { return function != "" && !slices.Contains(x.functions, function) })
		if more := len(found) - maxOfAKind; more > 0 {
			found = append(found[:maxOfAKind], problem{Kind: found[maxOfAKind].Kind, Text: fmt.Sprintf(p.T["MoreOfAKind"], p.number(int64(more))), Path: kind.rest})
		}
		d.List = append(d.List, found...)
	}
	return d
}

// unchecked returns a sentence for each gap in the facts.
func (lc locale) unchecked(s *situation) (all []string) {
	for _, part := range []struct {
		word string
		err  error
	}{
		{"FailedTasks", cmp.Or(s.Failed.Err, s.Expired.Err)}, {"Schedules", s.Schedules.Err}, {"Workers", s.Workers.Err},
		{"Pools", s.Pools.Err},
	} {
		if errors.Is(part.err, survey.ErrTooMany) {
			all = append(all, fmt.Sprintf(lc.T["TooManyToCheck"], lc.T[part.word]))
		} else if part.err != nil {
			all = append(all, fmt.Sprintf(lc.T["NotChecked"], lc.T[part.word], short(status.Convert(part.err).Message(), 200)))
		}
	}
	missing := slices.Concat(s.Workers.Missing, s.Pools.Missing, s.lacking, s.covered.GetSilentNodes(), s.covered.GetOutdatedNodes(), s.covered.GetUnaskedNodes())
	if slices.Sort(missing); len(missing) > 0 {
		all = append(all, fmt.Sprintf(lc.T["BalancersNotChecked"], clean(strings.Join(slices.Compact(missing), ", "))))
	}
	return all
}

// at returns the words that name a balancer, after a space; nothing if the page shows only one.
func (lc locale) at(s *situation, balancer string) string {
	return strings.TrimSuffix(" "+lc.atOneOf(s.covered, balancer), " ")
}

// atOneOf returns the words that name a balancer; nothing if a response covers only one.
func (lc locale) atOneOf(covered *pb.Coverage, balancer string) string {
	if len(covered.GetNodes()) < 2 {
		return ""
	}
	return fmt.Sprintf(lc.T["AtBalancer"], clean(balancer))
}

func (lc locale) balancerProblems(s *situation) (all []problem) {
	add := func(kind, key, text string) {
		all = append(all, problem{Kind: kind, Key: key, Text: text, Path: "/console/cluster", Severe: true})
	}
	for _, r := range s.recents {
		name := ""
		if len(s.covered.GetNodes()) > 1 {
			name = clean(r.balancer) + ": "
		}
		if r.Health.StoreError != "" {
			add("StoreKind", r.balancer, name+fmt.Sprintf(lc.T["StoreFails"], short(r.Health.StoreError, 500)))
		}
		if r.Health.LinkError != "" {
			add("LinkKind", r.balancer, name+fmt.Sprintf(lc.T["LinkFails"], short(r.Health.LinkError, 500)))
		}
		for i, x := range r.Health.Stalls {
			if stall.Kind(x.Kind).InDatabase() {
				continue
			}
			add("Balancer", fmt.Sprint("stall ", r.balancer, " ", i), name+fmt.Sprintf(lc.T["IsStalled"], short(x.Problem, 500), short(x.Remedy, 200)))
			all[len(all)-1].functions = []string{x.Function}
		}
		if r.Health.Draining {
			add("Balancer", "draining "+r.balancer, name+lc.T["IsDraining"])
		}
	}
	if s.covered.GetCutOff() {
		add("StoreKind", "cut off", fmt.Sprintf(lc.T["IsCutOff"], clean(s.covered.GetNode())))
	}
	for _, name := range s.covered.GetSilentNodes() {
		add("Balancer", "silent "+name, fmt.Sprintf(lc.T["IsSilent"], clean(name)))
	}
	for i, n := range s.nodes.GetNodes() {
		switch {
		case n.GetName() == "" && n.GetTasks() > 0:
			add("Balancer", fmt.Sprint("orphan ", i), fmt.Sprintf(lc.T["Unadopted"], lc.number(n.GetTasks())))
		case n.GetLink() != nil && !n.GetLink().GetConnected() && !n.GetLink().GetDraining() && s.nodes.GetLinkError() == "":
			add("LinkKind", "peer "+n.GetName(), fmt.Sprintf(lc.T["PeerIsSilent"], clean(n.GetName())))
		}
	}
	return all
}

// databaseProblems returns those of the outbox and the database, each once, however many balancers report it.
func (lc locale) databaseProblems(s *situation) (all []problem) {
	seen := map[string]bool{}
	for _, r := range s.recents {
		for _, x := range r.Health.Stalls {
			kind := stall.Kind(x.Kind)
			if !kind.InDatabase() || seen[x.Problem] {
				continue
			}
			seen[x.Problem] = true
			all = append(all, problem{
				Kind: "StoreKind", Key: fmt.Sprint(kind, " ", len(all)), Severe: kind != stall.DistantRows,
				Text:      fmt.Sprintf(lc.T["InDatabase"], short(x.Problem, 700), short(x.Remedy, 200)),
				functions: []string{x.Function},
			})
		}
	}
	return all
}

// counted returns a number with its noun.
func (lc locale) counted(n int64, one, many string) string {
	if n == 1 {
		return lc.T[one]
	}
	return fmt.Sprintf(lc.T[many], lc.number(n))
}

func tasksPath(function, state string) string {
	return (&filter{Function: function, State: state}).withChildren().path()
}

func (lc locale) failureProblems(s *situation) (all []problem) {
	names := s.failing()
	size := func(name string) int64 { t := s.failures(name); return t.Failed + t.Expired }
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(size(b), size(a)) })
	for _, name := range names {
		t, what := s.failures(name), []string(nil)
		if t.Failed > 0 {
			what = append(what, lc.counted(t.Failed, "OneFailedTask", "SoManyFailedTasks"))
		}
		if t.Expired > 0 {
			what = append(what, lc.counted(t.Expired, "OneExpiredTask", "SoManyExpiredTasks"))
		}
		x := problem{Kind: "FailuresKind", Key: name, Severe: true, functions: []string{name}}
		x.Text = fmt.Sprintf(lc.T["InLastHour"], name, strings.Join(what, ", "))
		if g := s.Failed.Recent[name]; g != nil && g.Children > 0 {
			x.Text += " " + fmt.Sprintf(lc.T["CountedWithRuns"], lc.number(g.Children))
		}
		if g := cmp.Or(s.Failed.Recent[name], s.Expired.Recent[name]); g != nil {
			x.Key, x.Path = fmt.Sprint(name, " kept ", len(g.Errors)), tasksPath(name, strings.TrimPrefix(g.Errors[0].Last.GetState().String(), "TASK_STATE_"))
			for _, e := range g.Errors {
				f := e.Last.GetFailure()
				x.Errors = append(x.Errors, lastFailure{
					Count: lc.number(e.Tasks), Path: taskPath(e.Last.GetTaskId()), Reason: cause(f.GetReason(), f.GetErrorType()),
					Message: cmp.Or(short(f.GetMessage(), 200), e.Last.GetTaskId()), Time: moment(e.Last.GetFinishTime()),
				})
			}
			slices.SortFunc(x.Errors, func(a, b lastFailure) int { return cmp.Compare(a.Reason, b.Reason) })
		} else if s.Failed.Err == nil && s.Expired.Err == nil {
			x.Text += " " + lc.T["NoneKept"]
			if slices.ContainsFunc(s.functions, func(f *pb.Function) bool { return f.GetName() == name }) {
				x.Path = functionPath(name)
			}
		} else {
			x.Path = tasksPath(name, "FAILED")
		}
		all = append(all, x)
	}
	if _, n := s.failedInLastHour(); n > 0 {
		text := fmt.Sprintf(lc.T["InLastHour"], lc.T["OtherFunctions"], lc.counted(n, "OneFailedTask", "SoManyFailedTasks"))
		all = append(all, problem{Kind: "FailuresKind", Key: " others", Text: text, Path: "/console/failures", Severe: true})
	}
	return all
}

// cleanUpProblems names each clean-up that has failed or expired, since no handler answers for it.
func (lc locale) cleanUpProblems(s *situation) (all []problem) {
	for _, groups := range []map[string]*survey.Group{s.Failed.Recent, s.Expired.Recent} {
		for _, name := range slices.Sorted(maps.Keys(groups)) {
			for _, t := range groups[name].CleanUps {
				all = append(all, problem{
					Kind: "CleanUpKind", Key: t.GetTaskId(), Path: taskPath(t.GetTaskId()), Severe: true,
					Text:      fmt.Sprintf(lc.T["CleanUpFailed"], clean(t.GetChildName()), t.GetParentId()),
					functions: []string{name},
				})
			}
		}
	}
	return all
}

// queueProblems returns the functions whose tasks can't run or have waited long, the longest wait first.
func (p *page) queueProblems(s *situation) (all []problem) {
	linked := slices.ContainsFunc(s.nodes.GetNodes(), func(n *pb.Node) bool { return n.GetLink() != nil })
	waiting := slices.DeleteFunc(slices.Clone(s.functions), func(f *pb.Function) bool { return f.GetQueued() == 0 })
	slices.SortStableFunc(waiting, func(a, b *pb.Function) int {
		return cmp.Compare(b.GetOldestAge().AsDuration(), a.GetOldestAge().AsDuration())
	})
	for _, f := range waiting {
		name, queued := f.GetName(), p.number(f.GetQueued())
		var occupant survey.Occupant
		x := problem{Kind: "WaitingKind", Key: name, Path: functionPath(name), functions: []string{name}}
		switch at := unservedAt(s.recents, name); {
		case f.GetPaused():
			x.Text = fmt.Sprintf(p.T["PausedWaiting"], name, queued)
		case f.GetWorkers() == 0:
			x.Text, x.Severe = fmt.Sprintf(p.T["NoWorker"], name, queued), true
		case len(at) > 0 && len(s.recents) > 1 && !linked:
			x.Text, x.Severe = fmt.Sprintf(p.T["NoWorkerAt"], name, strings.Join(at, ", ")), true
		case f.GetOldestAge().AsDuration() < longWait:
			continue
		case f.GetLimited() > 0:
			x.Text, x.Path = fmt.Sprintf(p.T["LimitedWaiting"], name, queued), limitsPath(name)
		default:
			x.Text = fmt.Sprintf(p.T["BehindWaiting"], name, queued)
			occupant = s.Workers.Occupants[name]
		}
		x.Text += " " + fmt.Sprintf(p.T["OldestHasWaited"], p.span(f.GetOldestAge()))
		if occupant.Longest >= longWait {
			x.Text += " " + fmt.Sprintf(p.T["SlotsHeld"], occupant.Function, p.duration(occupant.Longest))
			x.Key, x.Path = name+" behind "+occupant.Function, tasksPath(occupant.Function, "RUNNING")
			x.functions = append(x.functions, occupant.Function)
		}
		before := p.info.GetTime().AsTime().Add(oldestMargin - f.GetOldestAge().AsDuration())
		x.Oldest = withParameter(tasksPath(name, "QUEUED"), "to", before.Format(timeLayouts[1]))
		all = append(all, x)
	}
	return all
}

// retryProblems returns the functions whose attempts fail while their tasks have not failed yet.
func (p *page) retryProblems(s *situation) (all []problem) {
	for _, f := range s.functions {
		n, example := s.tallies[f.GetName()].Retried, s.Retried[f.GetName()]
		if a := example.Attempt; a != nil && p.now().Sub(a.GetEndTime().AsTime()) < survey.Window {
			n = max(n, 1) // the tallies are some seconds late
		}
		n = max(n, example.InStepBackoff)
		if n > 0 && f.GetScheduled() > 0 && !example.Over {
			all = append(all, problem{
				Kind: "Retried", Key: f.GetName(), Path: tasksPath(f.GetName(), "SCHEDULED"), functions: []string{f.GetName()},
				Text:   fmt.Sprintf(p.T["InLastHour"], f.GetName(), p.counted(n, "OneRetry", "SoManyRetries")),
				Errors: p.retriedError(example),
			})
		}
	}
	return all
}

func (lc locale) retriedError(r survey.Retry) []lastFailure {
	f := r.Attempt.GetFailure()
	if f == nil {
		return nil
	}
	return []lastFailure{{
		Path: taskPath(r.TaskID), Reason: lc.causeOf(f),
		Message: cmp.Or(short(f.GetMessage(), 200), r.TaskID), Time: moment(r.Attempt.GetEndTime()),
	}}
}

// lossWords are the keys of words for CrashLoop.reason.
var lossWords = map[string]string{"broken": "LossBroken", "silent": "LossSilent", "not_reading": "LossNotReading", "replaced": "LossReplaced"}

func (lc locale) workerProblems(s *situation) (all []problem) {
	named := map[string]bool{} // a worker that dies is lost at each of its balancers
	for _, l := range s.Workers.Loops {
		if id := l.GetWorkerId(); !named[id] {
			named[id] = true
			all = append(all, problem{
				Kind: "Worker", Key: "lost " + l.GetHost() + " " + id, Path: (&filter{Worker: id}).withChildren().path(), Severe: true,
				Text: fmt.Sprintf(lc.T["KeepsDying"], id, clean(l.GetHost()), lc.number(int64(l.GetLosses())), lc.span(l.GetLastLostAgo()),
					cmp.Or(lc.T[lossWords[l.GetReason()]], clean(l.GetReason()))),
			})
		}
	}
	for _, w := range s.Workers.Stuck {
		var functions []string
		for _, r := range w.GetRunning() {
			if r.GetCancelled() && !slices.Contains(functions, r.GetFunction()) {
				functions = append(functions, r.GetFunction())
			}
		}
		text := fmt.Sprintf(lc.T["HungHandlers"], w.GetWorkerId()+lc.at(s, w.GetNode()), lc.number(int64(w.GetStuckSlots())), lc.number(int64(w.GetSlots())))
		if len(functions) > 0 {
			text += " (" + short(strings.Join(functions, ", "), 200) + ")"
		}
		all = append(all, problem{
			Kind: "Worker", Key: "stuck " + w.GetWorkerId() + " " + w.GetNode(), Text: text + ". " + lc.T["HungCure"],
			Path: workerPath(w), Severe: w.GetStuckSlots() >= w.GetSlots(), functions: functions,
		})
	}
	return all
}

func (lc locale) scheduleProblems(s *situation) (all []problem) {
	for _, x := range s.Schedules.Troubled {
		var said []string
		if x.GetProblem() != "" {
			said = append(said, fmt.Sprintf(lc.T["ScheduleBlocked"], short(x.GetProblem(), 200)))
		}
		if n := int64(x.GetFailures()); n > 0 {
			said = append(said, lc.counted(n, "LastRunFailed", "LastRunsFailed"))
		}
		if x.GetPausedByFailures() {
			said = append(said, lc.T["PausedByFailures"])
		}
		severe := len(said) > 0
		if x.Skip != nil {
			why := cmp.Or(short(x.Skip.GetMessage(), 200), lc.T[skipWords[x.Skip.GetStatus()]])
			said = append(said, lc.counted(x.Skip.GetSkipped(), "OneRunSkipped", "SoManyRunsSkipped")+" ("+why+")")
		}
		all = append(all, problem{
			Kind: "Schedule", Key: x.GetScheduleId(), Text: x.GetScheduleId() + ": " + strings.Join(said, "; ") + ".", Severe: severe,
			Path: "/console/schedule?id=" + url.QueryEscape(x.GetScheduleId()), functions: []string{x.GetTask().GetFunction()},
		})
	}
	return all
}
