package admin

import (
	"strings"
	"time"

	pb "reparto/gen/reparto/v1"
)

// CallRates says how many calls, which are submitted tasks, have had each outcome in a second. The rates are the means
// of the last minute.
type CallRates struct {
	Succeeded float64 `json:"succeeded"`
	// Rejected calls were failed by their handler on purpose, for example with a reason of its own.
	Rejected float64 `json:"rejected"`
	// Failed calls have ended with an error, or with the loss of their worker.
	Failed   float64 `json:"failed"`
	TimedOut float64 `json:"timed_out"`
	// NotStarted calls have waited for FunctionLimits.MaxWait.
	NotStarted float64 `json:"not_started"`
	// Refused calls have met a limit of their function, a full queue, or no worker.
	Refused float64 `json:"refused"`
	// CallerLeft counts the calls whose caller has left before their timeout.
	CallerLeft float64 `json:"caller_left"`
	// Cancelled calls were ended by the balancer for another reason, such as a newer call of their key.
	Cancelled float64 `json:"cancelled"`
}

// WorkerFigures compares a worker with the others of one function at its balancer. The recent tasks of a function are
// those of its last 15 to 30 s of work, or more if that is needed to have eight for each worker.
type WorkerFigures struct {
	Function string `json:"function"`
	// Tasks is how many recent attempts have ended at the worker, and Share their part of all, from 0 to 1.
	Tasks int64   `json:"tasks"`
	Share float64 `json:"share"`
	// Errors is how many of them were errors, requests for a retry, or timeouts that a healthy worker would not have
	// had.
	Errors int64 `json:"errors"`
	// RunTime is the mean time of its successes and of those timeouts; 0 if there were none.
	RunTime time.Duration `json:"run_time"`
	// TimesMedian is RunTime divided by that of the median worker; 0 if one of them is unknown.
	TimesMedian float64 `json:"times_median"`
	Concern     Concern `json:"concern"`
	// LastError is nil if the worker has had no error within an hour, or since it connected.
	LastError *RecentError `json:"last_error"`
}

// Concern is why a worker stands out from its pool. Later versions may add others.
type Concern string

// The concerns, from the least to the worst.
const (
	NoConcern Concern = ""
	// ConcernSlow says that its tasks take at least 2.5 times as long as those of the median worker.
	ConcernSlow Concern = "SLOW"
	// ConcernErrors says that it has a far larger share of errors than the median worker.
	ConcernErrors Concern = "ERRORS"
	// ConcernStuck says that a handler of the function holds a slot after its attempt has ended.
	ConcernStuck Concern = "STUCK"
	// ConcernFailing says that the function is among Worker.Failing.
	ConcernFailing Concern = "FAILING"
)

// RecentError is an error that the balancer keeps in memory. Each text has at most 256 bytes.
type RecentError struct {
	Reason    string `json:"reason"`
	ErrorType string `json:"error_type"`
	// Message is empty for a timeout.
	Message  string        `json:"message"`
	WorkerID string        `json:"worker_id"`
	Ago      time.Duration `json:"ago"`
}

func callRatesOf(r *pb.CallRates) CallRates {
	return CallRates{
		Succeeded: r.GetSucceeded(), Rejected: r.GetRejected(), Failed: r.GetFailed(), TimedOut: r.GetTimedOut(),
		NotStarted: r.GetNotStarted(), Refused: r.GetRefused(), CallerLeft: r.GetCallerLeft(), Cancelled: r.GetCancelled(),
	}
}

func workerFiguresOf(w *pb.WorkerFigures) WorkerFigures {
	to := WorkerFigures{
		Function: w.GetFunction(), Tasks: w.GetTasks(), Share: w.GetShare(), Errors: w.GetErrors(),
		RunTime: w.GetRunTime().AsDuration(), TimesMedian: w.GetTimesMedian(), Concern: concernOf(w.GetConcern()),
	}
	if e := w.GetLastError(); e != nil {
		to.LastError = &RecentError{
			Reason: e.GetReason(), ErrorType: e.GetErrorType(), Message: e.GetMessage(), WorkerID: e.GetWorkerId(),
			Ago: e.GetAgo().AsDuration(),
		}
	}
	return to
}

func concernOf(c pb.Concern) Concern {
	if c == pb.Concern_CONCERN_UNSPECIFIED {
		return NoConcern
	}
	return Concern(strings.TrimPrefix(c.String(), "CONCERN_"))
}
