package console

import (
	"fmt"
	"slices"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// poolProblems returns the problems of pools that concern a function as a whole.
func (lc locale) poolProblems(s *situation) (all []problem) {
	for _, found := range s.Pools.Problems {
		isWaiting := found.GetKind() == "unserved" && s.hasQueued(found.GetFunction()) // queueProblems names it
		if found.GetKind() != "worker_failing" && !isWaiting {
			all = append(all, lc.poolProblem(s, found))
		}
	}
	return all
}

func (s *situation) hasQueued(function string) bool {
	return slices.ContainsFunc(s.functions, func(f *pb.Function) bool { return f.GetName() == function && f.GetQueued() > 0 })
}

func (lc locale) failingWorkerProblems(s *situation) (all []problem) {
	for _, found := range s.Pools.Problems {
		if found.GetKind() == "worker_failing" {
			all = append(all, lc.poolProblem(s, found))
		}
	}
	return all
}

func (lc locale) poolProblem(s *situation, found *pb.PoolProblem) problem {
	function, at := found.GetFunction(), lc.at(s, found.GetNode())
	x := problem{
		Kind: "OverloadKind", Key: fmt.Sprint(found.GetKind(), " ", function, " ", found.GetNode()), Severe: true,
		Path: functionPath(function), Command: found.GetCommand(), LastError: lc.recentError(found.GetLastError()),
		functions: []string{function},
	}
	switch found.GetKind() {
	case "overloaded":
		x.Text = fmt.Sprintf(lc.T["IsOverloaded"], function+at, lc.span(found.GetWaited()))
		if found.GetCallerHungUp() {
			x.Text += " " + lc.T["CallersHangUp"]
		}
		x.Text += " " + lc.T["CureOverload"]
		lc.moveCureToFile(&x, found, "")
	case "too_many_slots":
		x.Text = fmt.Sprintf(lc.T["HasTooManySlots"], function+at, found.GetWorkerId(), lc.number(int64(found.GetSlots())),
			lc.span(found.GetTookAlone()), lc.span(found.GetTookLately()))
		x.Text += " " + lc.T["CureTooManySlots"]
		lc.moveCureToFile(&x, found, "max-running: N\nbalance: least-busy\n")
	case "max_wait":
		x.Text = fmt.Sprintf(lc.T["ReachesMaxWait"], function+at, lc.span(found.GetMaxWait()))
	case "unserved":
		x.Kind, x.Text = "Calls", fmt.Sprintf(lc.T["LosesCallsWithoutWorker"], function+at)
		if found.GetPaused() {
			x.Text = fmt.Sprintf(lc.T["LosesCallsInPause"], function+at)
		}
	case "function_failing":
		checks := "CheckHandler"
		if isTimeout(found.GetLastError()) {
			checks = "CheckTimeouts"
		}
		x.Kind, x.Text = "FailuresKind", fmt.Sprintf(lc.T["FunctionFails"], function+at)+" "+lc.T[checks]
	case "worker_failing":
		x.Kind, x.Key = "Worker", x.Key+" "+found.GetWorkerId()
		x.Text = fmt.Sprintf(lc.T["KeepsFailing"], found.GetWorkerId()+at, function)
		x.Path = workerPath(&pb.Worker{WorkerId: found.GetWorkerId(), Node: found.GetNode()})
	case "timeouts":
		x.Kind, x.Text = "Calls", fmt.Sprintf(lc.T["CallsTimeOut"], function+at)
	default: // a newer balancer knows further kinds
		x.Kind, x.Text = "Calls", function+at+": "+short(found.GetProblem(), 300)+": "+short(found.GetRemedy(), 500)
	}
	return x
}

func isTimeout(e *pb.RecentError) bool {
	return slices.Contains([]reason.Reason{reason.TaskExpired, reason.AttemptTimeout, reason.ClientGone}, reason.Reason(e.GetReason()))
}

// moveCureToFile gives the lines for the file of --functions, if no command can set the function's limits. others
// are the lines before that of max-wait.
func (lc locale) moveCureToFile(x *problem, found *pb.PoolProblem, others string) {
	if found.GetLimitsInFile() {
		x.Command, x.AfterCommand = others+"max-wait: "+found.GetMaxWait().AsDuration().String(), lc.T["SetInFile"]
	}
}
