package console

import (
	"fmt"
	"net/http"
	"strings"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/limitform"
)

// poolRows is how many workers the page of a function shows.
const poolRows = 25

// poolData is the data of the template "pool": the calls and the workers of a function.
type poolData struct {
	Calls    []callRate
	Statuses []callRate
	workers  figuresTable
	Errors   []callErrorsRow
}

// callRate describes the calls with one outcome, or the answers with one HTTP status.
type callRate struct {
	Name, Share, Rate string
	Bad               bool
}

// callErrorsRow is a group of recent errors of calls.
type callErrorsRow struct {
	// Key is unique within a page. At names the balancer, if the page shows several.
	Key, Outcome, Count, At string
	Last                    recentError
}

// recentError is an error that a balancer has kept in memory. It is zero if there is none.
type recentError struct{ Cause, Message, Worker, Ago string }

// pool describes the calls and the workers of f.
func (p *page) pool(f *pb.Function) (*poolData, error) {
	req := &pb.GetPoolRequest{Function: f.GetName(), PageSize: poolRows, Cluster: p.wholeCluster()}
	resp, err := p.api.admin.GetPool(p.r.Context(), req)
	if err != nil {
		return nil, err
	}
	d := &poolData{Calls: p.callRates(f), Statuses: p.statuses(f), workers: p.poolTable(resp)}
	for _, group := range resp.GetErrors() {
		d.Errors = append(d.Errors, p.callErrors(group, resp.GetCoverage()))
	}
	return d, nil
}

// settingsOf returns the policy and the limits of a function, with their names on the command line.
func settingsOf(wire *pb.FunctionLimits) (all []named) {
	limits := limitform.FromWire(wire)
	for _, field := range limitform.Fields {
		value := field.Get(&limits)
		isDefault := value == "" || len(field.Choices) > 0 && value == field.Choices[0]
		value = short(strings.ReplaceAll(value, "\n", ", "), 60)
		switch {
		case field.Name == "balance" && isDefault:
			all = append(all, named{field.Key(), field.Choices[0]})
		case isDefault:
		case len(all) > 0 && all[len(all)-1].Name == field.Key(): // the patterns of the limit before
			all[len(all)-1].Value += ", " + value
		default:
			all = append(all, named{field.Key(), value})
		}
	}
	return all
}

// outcomeWords are the keys of words for the outcomes of calls.
var outcomeWords = map[pb.CallOutcome]string{
	pb.CallOutcome_CALL_OUTCOME_UNSPECIFIED: "CallRetried",
	pb.CallOutcome_CALL_OUTCOME_REJECTED:    "CallRejected",
	pb.CallOutcome_CALL_OUTCOME_FAILED:      "Failed",
	pb.CallOutcome_CALL_OUTCOME_TIMED_OUT:   "CallTimedOut",
	pb.CallOutcome_CALL_OUTCOME_NOT_STARTED: "CallNotStarted",
	pb.CallOutcome_CALL_OUTCOME_REFUSED:     "CallRefused",
}

// allCalls returns the calls a second, whatever their outcome.
func allCalls(r *pb.CallRates) float64 {
	return r.GetSucceeded() + r.GetRejected() + r.GetCallerLeft() + r.GetCancelled() + lostCalls(r)
}

// lostCalls returns the calls a second that the pool has not served. Bad input and a stop button are not its fault.
func lostCalls(r *pb.CallRates) float64 {
	return r.GetFailed() + r.GetTimedOut() + r.GetNotStarted() + r.GetRefused()
}

// notableShare is the share of lost calls from which they are shown in red.
const notableShare = 0.05

func losesCalls(r *pb.CallRates) bool { return lostCalls(r) > notableShare*allCalls(r) }

// answers returns how many answers the HTTP servers of a function have given lately, and how many were errors.
func answers(f *pb.Function) (all, errors float64) {
	for _, c := range f.GetHttpStatuses() {
		all += float64(c.GetCount())
		if c.GetStatus() >= http.StatusBadRequest {
			errors += float64(c.GetCount())
		}
	}
	return all, errors
}

// answersWithErrors reports whether most answers were errors. Fewer may be the callers' own.
func answersWithErrors(f *pb.Function) bool {
	all, errors := answers(f)
	return errors > all/2
}

// successShare formats the share of the calls that have succeeded, also by their HTTP status; "–" if there were none.
func (lc locale) successShare(f *pb.Function) string {
	r := f.GetCalls()
	if allCalls(r) == 0 {
		return "–"
	}
	share := r.GetSucceeded() / allCalls(r)
	if all, errors := answers(f); all > 0 {
		share = min(share, 1-errors/all)
	}
	return lc.percent(share)
}

// statuses returns the HTTP statuses with which the servers of a function have answered.
func (lc locale) statuses(f *pb.Function) (rows []callRate) {
	all, _ := answers(f)
	for _, c := range f.GetHttpStatuses() {
		code := int(c.GetStatus())
		row := callRate{
			Name: fmt.Sprint(code, " ", http.StatusText(code)), Share: lc.percent(float64(c.GetCount()) / all),
			Rate: lc.number(c.GetCount()), Bad: code >= http.StatusBadRequest && answersWithErrors(f),
		}
		if code == 0 {
			row.Name = lc.T["OtherStatuses"]
		}
		rows = append(rows, row)
	}
	return rows
}

// callRates returns the outcomes that calls have had.
func (lc locale) callRates(f *pb.Function) (all []callRate) {
	r, success := f.GetCalls(), "Succeeded"
	if len(f.GetHttpStatuses()) > 0 {
		success = "CallAnswered" // perhaps with an error
	}
	for _, outcome := range []struct {
		word   string
		rate   float64
		isLost bool
	}{
		{success, r.GetSucceeded(), false},
		{"Failed", r.GetFailed(), true},
		{"CallTimedOut", r.GetTimedOut(), true},
		{"CallNotStarted", r.GetNotStarted(), true},
		{"CallRefused", r.GetRefused(), true},
		{"CallerLeft", r.GetCallerLeft(), false},
		{"CallRejected", r.GetRejected(), false},
		{"Cancelled", r.GetCancelled(), false},
	} {
		if outcome.rate > 0 {
			all = append(all, callRate{
				Name: lc.T[outcome.word], Share: lc.percent(outcome.rate / allCalls(r)), Rate: lc.perSecond(outcome.rate),
				Bad: outcome.isLost && losesCalls(r),
			})
		}
	}
	return all
}

func (lc locale) callErrors(group *pb.CallErrors, covered *pb.Coverage) callErrorsRow {
	row := callErrorsRow{
		Outcome: lc.T[outcomeWords[group.GetOutcome()]], Count: lc.number(group.GetCount()),
		At: lc.atOneOf(covered, group.GetNode()), Last: lc.recentError(group.GetLast()),
	}
	if group.GetCount() > 1 {
		row.Count = fmt.Sprintf(lc.T["CountSince"], row.Count, lc.wholeSeconds(group.GetFirstAgo()))
	}
	row.Key = fmt.Sprintf("%q %d %q %q", group.GetNode(), group.GetOutcome(), group.GetLast().GetReason(), group.GetLast().GetErrorType())
	return row
}

func (lc locale) recentError(e *pb.RecentError) recentError {
	if e == nil {
		return recentError{}
	}
	message := withoutType(e.GetMessage(), e.GetErrorType())
	return recentError{
		Cause: cause(e.GetReason(), e.GetErrorType()), Message: short(message, 200), Worker: e.GetWorkerId(),
		Ago: fmt.Sprintf(lc.T["Ago"], lc.wholeSeconds(e.GetAgo())),
	}
}
