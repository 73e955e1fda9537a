package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/problem"
	"reparto/internal/text/shell"
	"reparto/internal/text/timespan"
)

const (
	// poolsCheck is the one check of the list that also has a finding if all is well.
	poolsCheck = string(problem.PoolsArea)
	// namedProblems is how many problems of one kind get a finding of their own. The console names as many.
	namedProblems = 8
)

// problems reports the balancer's list of problems. The check of each is its area.
func (e *examination) problems(ctx context.Context) {
	if who := e.info.GetCaller(); who != nil && !who.GetObserve() {
		e.skip(poolsCheck, "problems of pools, queues and tasks are shown only to a principal that may observe")
		return
	}
	ctx, cancel := context.WithTimeout(ctx, workersLimit)
	defer cancel()
	resp, err := pb.NewAdminServiceClient(e.conn).ListProblems(ctx, &pb.ListProblemsRequest{Cluster: true})
	if err != nil {
		e.skip(poolsCheck, "%s", oneLine(status.Convert(err).Message()))
		return
	}
	dropShown(resp, e.report.Findings)
	for _, f := range problemFindings(resp, e.o.CommandFlags) {
		e.found(f)
	}
}

// dropShown removes the problems that the health checks, which need no right, have shown of this balancer already.
func dropShown(resp *pb.ListProblemsResponse, earlier []Finding) {
	isBad := func(f Finding) bool { return f.Check == string(problem.HealthArea) && f.Status != OK }
	if !slices.ContainsFunc(earlier, isBad) {
		return
	}
	resp.Problems = slices.DeleteFunc(resp.Problems, func(p *pb.Problem) bool {
		kind := problem.Kind(p.GetKind())
		return p.GetNode() == resp.GetCoverage().GetNode() && (kind == problem.StoreFails || kind == problem.Stopping)
	})
}

// problemFindings returns at least one finding.
func problemFindings(resp *pb.ListProblemsResponse, flags []string) (all []Finding) {
	counts, seen := map[string]int{}, map[string]int{}
	for _, p := range resp.GetProblems() {
		counts[p.GetKind()]++
	}
	for _, p := range resp.GetProblems() {
		kind := p.GetKind()
		seen[kind]++
		if seen[kind] <= namedProblems {
			all = append(all, problemFinding(p, flags))
		} else if seen[kind] == namedProblems+1 {
			said := fmt.Sprintf("%d further problems of the kind %s", counts[kind]-namedProblems, kind)
			all = append(all, Finding{Check: p.GetArea(), Status: Warn, Said: said, Do: "call AdminService.ListProblems for all"})
		}
	}
	for _, u := range resp.GetUnchecked() {
		said := "there are too many to check all, so there may be further problems"
		if u.GetError() != "" {
			said = oneLine("not checked: " + u.GetError())
		}
		all = append(all, Finding{Check: u.GetArea(), Status: Skip, Said: said})
	}
	c := resp.GetCoverage()
	if missing := slices.Concat(c.GetSilentNodes(), c.GetOutdatedNodes(), c.GetLinkedNodes()); len(missing) > 0 {
		said := oneLine("not checked at " + strings.Join(missing, ", ") + ": run doctor there, or see their logs")
		return append(all, Finding{Check: poolsCheck, Status: Skip, Said: said})
	}
	if !slices.ContainsFunc(all, func(f Finding) bool { return f.Check == poolsCheck }) {
		all = append(all, Finding{Check: poolsCheck, Status: OK, Said: "no function is overloaded, and no worker is failing"})
	}
	return all
}

func problemFinding(p *pb.Problem, flags []string) Finding {
	f := Finding{Check: p.GetArea(), Status: Warn, Said: p.GetProblem(), Do: p.GetRemedy()}
	if p.GetSeverity() == string(problem.Harmless) {
		f.Status, f.Do = OK, ""
	}
	if p.GetArea() == string(problem.StalledArea) {
		f.Said = fmt.Sprintf("for %s: %s", timespan.Rounded(p.GetAge().AsDuration()), f.Said)
	}
	if p.GetNode() != "" {
		f.Said = "at " + p.GetNode() + ": " + f.Said
	}
	if len(p.GetErrors()) > 0 {
		f.Said += lastError(p.GetErrors()[0].GetLast())
	}
	f.Said = oneLine(f.Said)
	if len(p.GetArguments()) > 0 {
		f.Command = shell.Line(p.GetArguments(), flags...)
	} else if len(p.GetFileKeys()) > 0 {
		f.Do = (&problem.Description{Remedy: f.Do, FileKeys: p.GetFileKeys()}).Advice()
	}
	f.Values = problemValues(p)
	f.Values["command"] = f.Command
	return f
}

func lastError(e *pb.RecentError) string {
	switch {
	case e.GetReason() == "": // a task has expired
		return ""
	case e.GetMessage() == "":
		return "; the last was " + e.GetReason()
	}
	return "; the last was " + e.GetReason() + ": " + e.GetMessage()
}

// problemValues returns Finding.Values, with the details under the names that they have in the balancer's log.
func problemValues(p *pb.Problem) map[string]any {
	values := map[string]any{
		"kind": p.GetKind(), "severity": p.GetSeverity(), "function": p.GetFunction(), "node": p.GetNode(), "worker_id": "",
		"age_ms": millis(p.GetAge().AsDuration()),
	}
	if p.GetArea() == string(problem.StalledArea) {
		values["stalled_ms"] = values["age_ms"]
	}
	if name := problem.Kind(p.GetKind()).Row().Subject; name != "" {
		values[name] = p.GetSubject()
	}
	for _, d := range p.GetDetails() {
		switch v := d.GetValue().(type) {
		case *pb.ProblemDetail_Text:
			values[d.GetName()] = v.Text
		case *pb.ProblemDetail_Number:
			values[d.GetName()] = v.Number
		case *pb.ProblemDetail_Duration:
			values[d.GetName()+"_ms"] = millis(v.Duration.AsDuration())
		case *pb.ProblemDetail_Flag:
			values[d.GetName()] = v.Flag
		}
	}
	return values
}
