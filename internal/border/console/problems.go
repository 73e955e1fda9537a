package console

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/problem"
	"reparto/internal/text/shell"
)

// maxOfAKind is how many problems of one kind a page shows, so that no kind hides the others.
const maxOfAKind = 8

// oldestMargin is how much younger than the oldest task those are that are listed with it. It also
// covers the time between the calls of a page.
const oldestMargin = 5 * time.Second

// problemRow is a problem of the balancer's list. Its exported fields are for templates.
type problemRow struct {
	// Heading is a key of words. Key is unique within a page.
	Heading, Key, Text, Path string
	Severe                   bool
	Errors                   []lastFailure
	// Oldest is the path of the tasks that have waited longest, or empty.
	Oldest string
	// Command follows the remedy, and AfterCommand is a sentence about it; either may be empty.
	Command, AfterCommand string
	LastError             recentError
}

// lastFailure is the newest task with one type of error.
type lastFailure struct {
	Count, Path, Reason, Message string
	Time                         template.HTML
}

// problemsData is the data of the template "problems".
type problemsData struct {
	List []problemRow
	// Unchecked says what could not be examined. Only without it does an empty List mean none.
	Unchecked []string
}

// problems returns those of a function, or all for "".
func (p *page) problems(s *situation, function string) problemsData {
	concerns := func(found *pb.Problem) bool {
		return function == "" || found.GetFunction() == function || detail(found, "occupant").GetText() == function
	}
	return problemsData{List: p.problemRows(s.listed, concerns), Unchecked: p.unchecked(s)}
}

// problemRows formats the wanted problems of a list.
func (p *page) problemRows(l *problemList, isWanted func(*pb.Problem) bool) (rows []problemRow) {
	var wanted []*pb.Problem
	counts := map[string]int{}
	for _, found := range l.GetProblems() {
		if isWanted(found) {
			wanted = append(wanted, found)
			counts[found.GetKind()]++
		}
	}
	shown := map[string]int{}
	for _, found := range wanted {
		kind := found.GetKind()
		shown[kind]++
		if shown[kind] <= maxOfAKind {
			rows = append(rows, p.problemRow(l, found))
		} else if shown[kind] == maxOfAKind+1 {
			look := lookOf(found)
			text := fmt.Sprintf(p.T["MoreOfAKind"], p.number(int64(counts[kind]-maxOfAKind)))
			rows = append(rows, problemRow{Heading: look.heading, Key: "more " + kind, Text: text, Path: look.pages.all})
		}
	}
	return rows
}

func (p *page) problemRow(l *problemList, found *pb.Problem) problemRow {
	look := lookOf(found)
	row := problemRow{
		Heading: look.heading, Severe: found.GetSeverity() == string(problem.Severe), Path: look.pages.of(found),
		Key:  fmt.Sprintf("%s %q %q %q", found.GetKind(), found.GetFunction(), found.GetSubject(), found.GetNode()),
		Text: p.problemText(found, look),
	}
	if found.GetNode() != "" && len(l.GetCoverage().GetNodes()) > 1 {
		row.Text = clean(found.GetNode()) + ": " + row.Text
	}
	if len(found.GetArguments()) > 0 {
		row.Command = shell.Line(found.GetArguments(), p.commandFlags()...)
	} else if len(found.GetFileKeys()) > 0 {
		row.Command, row.AfterCommand = strings.Join(found.GetFileKeys(), "\n"), p.T["SetInFile"]
	}
	if row.Command == "" {
		row.Text += "."
	} else {
		row.Text += ":"
	}
	occupant := detail(found, "occupant").GetText()
	if row.Path == tasksPath(occupant, "RUNNING") && p.api.listsNothing(occupant, "RUNNING") {
		row.Path = functionPath(occupant)
	}
	hasWaited := found.GetArea() == string(problem.QueuesArea) && detail(found, "waited") != nil
	if hasWaited && !p.api.listsNothing(found.GetFunction(), "QUEUED") {
		before := l.at.Add(oldestMargin - detail(found, "waited").GetDuration().AsDuration())
		row.Oldest = withParameter(tasksPath(found.GetFunction(), "QUEUED"), "to", before.Format(timeLayouts[1]))
	}
	p.addErrors(&row, found.GetErrors())
	return row
}

// problemText returns what is wrong and what to do, in the page's language, without the final period.
func (lc locale) problemText(found *pb.Problem, look problemLook) string {
	text, remedy := short(found.GetProblem(), 700), short(found.GetRemedy(), 500) // for a kind of a later release
	if row := problem.Kind(found.GetKind()).Row(); row.Kind != "" {
		text, remedy = row.Text, row.Remedy
		if lc.Lang == "es" {
			text, remedy = look.text, look.remedy
		}
		values := lc.problemValues(found)
		text, remedy = problem.Fill(text, values), problem.Fill(remedy, values)
	}
	isName := func(name string) bool { return name != "" && strings.HasPrefix(text, name) }
	if !isName(found.GetFunction()) && !isName(short(found.GetSubject(), 300)) {
		text = capitalized(text)
	}
	return text + ". " + capitalized(remedy)
}

func capitalized(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	if size == 0 {
		return ""
	}
	return string(unicode.ToUpper(first)) + text[size:]
}

// problemValues returns the values for problem.Fill.
func (lc locale) problemValues(found *pb.Problem) map[string]string {
	values := map[string]string{"function": short(found.GetFunction(), 300), "subject": short(found.GetSubject(), 300)}
	for _, d := range found.GetDetails() {
		switch v := d.GetValue().(type) {
		case *pb.ProblemDetail_Text:
			values[d.GetName()] = short(v.Text, 500)
		case *pb.ProblemDetail_Number:
			values[d.GetName()] = lc.number(v.Number)
		case *pb.ProblemDetail_Duration:
			values[d.GetName()] = lc.span(v.Duration)
		case *pb.ProblemDetail_Flag:
			if v.Flag {
				values[d.GetName()] = "true"
			}
		}
	}
	return values
}

// detail returns nil if the problem has none of that name.
func detail(found *pb.Problem, name string) *pb.ProblemDetail {
	for _, d := range found.GetDetails() {
		if d.GetName() == name {
			return d
		}
	}
	return nil
}

func (lc locale) addErrors(row *problemRow, errors []*pb.ProblemError) {
	for _, e := range errors {
		last := e.GetLast()
		if e.GetTaskId() == "" {
			row.LastError = lc.recentError(last)
			continue
		}
		failure := lastFailure{
			Path: taskPath(e.GetTaskId()), Time: moment(e.GetTime()),
			Message: cmp.Or(short(withoutType(last.GetMessage(), last.GetErrorType()), 200), e.GetTaskId()),
			Reason:  lc.causeOf(&pb.Failure{Reason: last.GetReason(), ErrorType: last.GetErrorType(), Step: e.GetStep()}),
		}
		if e.GetCount() > 0 { // the others may have failed in other steps
			failure.Count, failure.Reason = lc.number(e.GetCount()), cause(last.GetReason(), last.GetErrorType())
		}
		row.Errors = append(row.Errors, failure)
	}
	slices.SortFunc(row.Errors, func(a, b lastFailure) int { return cmp.Compare(a.Reason, b.Reason) })
}

// areaWords are the keys of words for the areas that may be unchecked.
var areaWords = map[problem.Area]string{
	problem.TasksArea: "FailedTasks", problem.SchedulesArea: "Schedules", problem.PoolsArea: "Pools",
	problem.QueuesArea: "Functions", problem.StuckWorkersArea: "Workers", problem.LostWorkersArea: "Workers",
}

// unchecked returns a sentence for each gap in the facts.
func (lc locale) unchecked(s *situation) (all []string) {
	if err := s.listed.err; err != nil {
		all = append(all, fmt.Sprintf(lc.T["NotChecked"], lc.T["Problems"], short(status.Convert(err).Message(), 200)))
	}
	for _, u := range s.listed.GetUnchecked() {
		what := lc.T[cmp.Or(areaWords[problem.Area(u.GetArea())], "Problems")]
		if u.GetError() == "" {
			all = append(all, fmt.Sprintf(lc.T["TooManyToCheck"], what))
		} else {
			all = append(all, fmt.Sprintf(lc.T["NotChecked"], what, short(u.GetError(), 200)))
		}
	}
	missing := slices.Clone(s.lacking)
	for _, c := range []*pb.Coverage{s.covered, s.listed.GetCoverage()} {
		missing = slices.Concat(missing, c.GetSilentNodes(), c.GetOutdatedNodes(), c.GetUnaskedNodes())
	}
	if slices.Sort(missing); len(missing) > 0 {
		all = append(all, fmt.Sprintf(lc.T["BalancersNotChecked"], clean(strings.Join(slices.Compact(missing), ", "))))
	}
	return all
}

// atOneOf returns the words that name a balancer; nothing if a response covers only one.
func (lc locale) atOneOf(covered *pb.Coverage, balancer string) string {
	if len(covered.GetNodes()) < 2 {
		return ""
	}
	return fmt.Sprintf(lc.T["AtBalancer"], clean(balancer))
}

func tasksPath(function, state string) string {
	return (&filter{Function: function, State: state}).withChildren().path()
}
