package console

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// bulkPath returns the page that counts the tasks before it offers to change them.
func bulkPath(do string, f *filter) string {
	query := f.query()
	query.Set("do", do)
	return "/console/bulk?" + query.Encode()
}

// noticeOf are the notices after a change, by the form's action.
var noticeOf = map[string]string{"retry": "HasRetried", "cancel": "HasCancelled", "delete": "HasDeleted"}

// bulkData is the data of the template "bulk".
type bulkData struct {
	Conditions              []named
	Matched                 int64
	Sentence, Confirm, Back string
	Nothing, Next           string // if no task was found
	LeftOut                 string
	// Cancelled says how many tasks of a retry were cancelled, and OnlyFailed leads to the retry without them.
	Cancelled, OnlyFailed string
	// Shown is the number of all tasks that the page has counted; empty if the time was too short for that.
	Shown  string
	Hidden []named // fields of the form
}

// asOf returns the filter without the tasks that have come to match it after a time.
func (f *filter) asOf(counted time.Time) *filter {
	pinned := *f
	pinned.countedAt = counted
	return &pinned
}

func (p *page) dryRun() (any, error) {
	f, do := p.filter(), p.r.FormValue("do")
	pinned := f.asOf(p.now())
	n, rest, err := p.api.bulk(do, pinned, true)
	if err != nil {
		return nil, err
	}
	d := &bulkData{Matched: n.matched + n.runs, Back: f.listPath(), LeftOut: p.leftOut(n)}
	d.Conditions = p.conditions(f, p.api.groupPattern(f))
	d.Nothing, d.Next = p.nothing(rest, "NothingToChange"), p.next(rest)
	d.Sentence, d.Confirm = p.question(do, n, rest == "")
	if rest == "" {
		d.Shown = strconv.FormatInt(n.total(), 10)
	}
	if do == "retry" && f.State == "" {
		if d.Cancelled, err = p.cancelledAmong(*pinned); err != nil {
			return nil, err
		}
		failed := *f
		failed.State = "FAILED"
		d.OnlyFailed = bulkPath(do, &failed)
	}
	query := f.query()
	query.Set("do", do)
	query.Set("counted_at", p.now().UTC().Format(time.RFC3339Nano))
	if token := p.r.FormValue("page"); token != "" {
		query.Set("page", token)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		d.Hidden = append(d.Hidden, named{name, query.Get(name)})
	}
	return d, nil
}

// listPath returns the list that shows all tasks of a change.
func (f *filter) listPath() string {
	if f.NoParent == "" {
		return f.withChildren().path()
	}
	return f.path()
}

// question returns the sentence that says what a change would do, and the text of the button that confirms it.
func (lc locale) question(do string, n bulkCounts, exact bool) (sentence, confirm string) {
	count := lc.number(n.matched)
	if !exact {
		count = fmt.Sprintf(lc.T["AtLeast"], count)
	}
	switch do {
	case "delete":
		return fmt.Sprintf(lc.T["WouldDelete"], count), lc.T["DeleteThem"]
	case "cancel":
		return fmt.Sprintf(lc.T["WouldCancel"], count), lc.T["CancelThem"]
	}
	sentence, confirm = fmt.Sprintf(lc.T["WouldRetry"], count), lc.T["RetryThem"]
	if n.dependencies > 0 {
		sentence += " " + fmt.Sprintf(lc.T["AlsoDependencies"], lc.number(n.dependencies))
	}
	if n.runs > 0 {
		sentence = lc.aboutRuns(n, sentence)
	}
	if n.dependents > 0 {
		confirm = fmt.Sprintf(lc.T["RetryThemAndDependents"], lc.number(n.dependents))
	}
	return sentence, confirm
}

// cancelledAmong says how many cancelled tasks the retry of a filter includes; empty if there is none.
func (p *page) cancelledAmong(f filter) (string, error) {
	f.State = "CANCELLED"
	n, rest, err := p.api.bulkCalls("retry", &f, "", true)
	if err != nil || n.matched == 0 && rest == "" {
		return "", err
	}
	return fmt.Sprintf(p.T["WereCancelled"], p.bound(n.matched, rest == "")), nil
}

// leftOut says which tasks a change leaves out, and why.
func (lc locale) leftOut(n bulkCounts) string {
	var sentences []string
	for _, kind := range []struct {
		word  string
		tasks int64
	}{
		{"LeftOutOrdered", n.ordered},
		{"LeftOutRefused", n.refused},
		{"LeftOutCleanUps", n.cleanUps},
		{"LeftOutDependents", n.left},
		{"LeftOutNeeded", n.needed},
		{"SparedCleanUps", n.spared},
		{"LeftOutForbidden", n.forbidden},
	} {
		if kind.tasks > 0 {
			sentences = append(sentences, fmt.Sprintf(lc.T[kind.word], lc.number(kind.tasks)))
		}
	}
	return strings.Join(sentences, " ")
}

// changeAll changes the tasks that the page of the form has counted.
func (a *action) changeAll() (outcome, error) {
	f, do := a.filter(), a.r.PostFormValue("do")
	pinned, err := a.counted(f, do)
	if err != nil {
		return outcome{}, err
	}
	conditions := a.conditions(f, a.api.groupPattern(f)) // while its tasks are there
	n, rest, err := a.api.bulk(do, pinned, false)
	if err != nil && n.changed == 0 {
		return outcome{}, err
	}
	result := outcome{f.listPath(), a.bulkNotice(do, conditions, n)}
	if rest != "" || n.moreRuns {
		result.next = bulkPath(do, f)
		result.notice.Text += " " + a.T["MoreRemain"]
	}
	if rest != "" {
		result.next = withParameter(result.next, "page", rest)
	}
	if leftOut := a.leftOut(n); leftOut != "" {
		result.notice.Text += " " + leftOut
		result.notice.Warns = true
	}
	return result, err
}

// counted returns the filter of the tasks that the page of the form has counted. It returns errOutdated if the change
// would still take more, such as a new dependent of a task that it retries.
func (a *action) counted(f *filter, do string) (*filter, error) {
	if err := a.checkSelection(f); err != nil {
		return nil, err
	}
	counted, err := parseTime(a.r.PostFormValue("counted_at"))
	if err != nil {
		return nil, err
	}
	if counted == nil { // a program has sent the form
		return f, nil
	}
	pinned := f.asOf(counted.AsTime())
	shown, isExact := a.shownCount("shown")
	if !isExact {
		return pinned, nil
	}
	recount := pinned
	if do == "retry" && f.ChangedBefore == "" { // pinned would leave a new dependent cancelled, so let the operator decide
		recount = new(*f)
		recount.ChangedBefore = counted.AsTime().Format(time.RFC3339Nano)
	}
	n, _, err := a.api.bulk(do, recount, true)
	if err == nil && n.total() > shown {
		err = errOutdated
	}
	return pinned, err
}

// shownCount returns a number that a form carries. It has none if its page could not count to the end.
func (rq request) shownCount(field string) (n int64, isExact bool) {
	n, err := strconv.ParseInt(rq.r.PostFormValue(field), 10, 64)
	return n, err == nil
}

// bulkNotice says how many tasks were changed, and names their filter.
func (a *action) bulkNotice(do string, selectedBy []named, n bulkCounts) notice {
	var conditions []string
	for _, c := range selectedBy {
		conditions = append(conditions, c.Name+": "+short(c.Value, 60))
	}
	done := notice{Text: fmt.Sprintf(a.T[noticeOf[do]], a.number(n.changed))}
	done.Text += " " + strings.Join(conditions, ", ") + "."
	shown, _ := a.shownCount("shown")
	if missing := shown - n.changed - n.dependents - n.dependencies; missing > 0 {
		done.Text += " " + fmt.Sprintf(a.T["HadChanged"], a.number(missing))
		done.Warns = true
	}
	return done
}
