package client

import (
	"context"
	"iter"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/paging"
)

// This file keeps programs of version 0.1.0 compiling. Package admin imports this package, so
// the methods make their calls themselves. Their types get no new fields.

// Pause stops the balancer from assigning tasks of a function, and reports whether the function
// was paused already.
//
// Deprecated: Use admin.New(c).Pause.
func (c *Client) Pause(ctx context.Context, function string) (was bool, err error) {
	resp := &pb.PauseFunctionResponse{}
	err = c.Invoke(ctx, pb.AdminService_PauseFunction_FullMethodName, &pb.PauseFunctionRequest{Function: function}, resp)
	return resp.GetWasPaused(), err
}

// Resume ends a pause, and reports whether there was one.
//
// Deprecated: Use admin.New(c).Resume.
func (c *Client) Resume(ctx context.Context, function string) (was bool, err error) {
	resp := &pb.ResumeFunctionResponse{}
	err = c.Invoke(ctx, pb.AdminService_ResumeFunction_FullMethodName, &pb.ResumeFunctionRequest{Function: function}, resp)
	return resp.GetWasPaused(), err
}

// DrainWorker stops the balancer from assigning tasks to a worker.
//
// Deprecated: Use admin.New(c).DrainWorker.
func (c *Client) DrainWorker(ctx context.Context, workerID string) error {
	return c.Invoke(ctx, pb.AdminService_DrainWorker_FullMethodName, &pb.DrainWorkerRequest{WorkerId: workerID}, &pb.DrainWorkerResponse{})
}

// Workers yields the connected workers that offer a function, or all if function is empty.
//
// Deprecated: Use admin.New(c).Workers.
func (c *Client) Workers(ctx context.Context, function string) iter.Seq2[WorkerInfo, error] {
	return paging.All(func(token string) ([]*pb.Worker, string, error) {
		req, resp := &pb.ListWorkersRequest{Function: function, PageSize: paging.Size, PageToken: token}, &pb.ListWorkersResponse{}
		err := c.Invoke(ctx, pb.AdminService_ListWorkers_FullMethodName, req, resp)
		return resp.GetWorkers(), resp.GetNextPageToken(), err
	}, workerInfoOf)
}

// Functions yields the functions that have a worker, a task or limits.
//
// Deprecated: Use admin.New(c).Functions.
func (c *Client) Functions(ctx context.Context) iter.Seq2[FunctionInfo, error] {
	return paging.All(func(token string) ([]*pb.Function, string, error) {
		req, resp := &pb.ListFunctionsRequest{PageSize: paging.Size, PageToken: token}, &pb.ListFunctionsResponse{}
		err := c.Invoke(ctx, pb.AdminService_ListFunctions_FullMethodName, req, resp)
		return resp.GetFunctions(), resp.GetNextPageToken(), err
	}, functionInfoOf)
}

// WorkerInfo is a connected worker.
//
// Deprecated: Use admin.Worker, which describes the fields.
type WorkerInfo struct {
	ID, SessionID        string
	Address              string
	Functions            []string
	Slots, FreeSlots     int
	Labels               map[string]string
	Build                string
	Draining             bool
	Connected, LastHeard time.Duration
	Done                 int64
	Running              []Assignment
}

// Assignment is a task that a worker holds.
//
// Deprecated: Use admin.Assignment, which describes the fields.
type Assignment struct {
	TaskID, Function string
	Attempt          int
	Running          time.Duration
	Cancelled        bool
	Percent          float64
	Message          string
}

// FunctionInfo is a named kind of work.
//
// Deprecated: Use admin.Function, which describes the fields.
type FunctionInfo struct {
	Name                                             string
	Workers, FreeSlots                               int
	Queued, QueuedBytes, Running, Scheduled          int64
	OldestAge                                        time.Duration
	SubmittedRate, FinishedRate                      float64
	Submitted, Succeeded, Failed, Cancelled, Expired int64
	Retried                                          int64
	Paused                                           bool
}

func workerInfoOf(w *pb.Worker) WorkerInfo {
	to := WorkerInfo{
		ID: w.GetWorkerId(), SessionID: w.GetSessionId(), Address: w.GetAddress(), Functions: w.GetFunctions(),
		Slots: int(w.GetSlots()), FreeSlots: int(w.GetFreeSlots()), Labels: w.GetLabels(), Build: w.GetBuild(), Draining: w.GetDraining(),
		Connected: w.GetConnectedFor().AsDuration(), LastHeard: w.GetLastHeardAgo().AsDuration(), Done: w.GetTasksDone(),
	}
	for _, r := range w.GetRunning() {
		to.Running = append(to.Running, Assignment{
			TaskID: r.GetTaskId(), Function: r.GetFunction(), Attempt: int(r.GetAttempt()), Running: r.GetRunningFor().AsDuration(),
			Cancelled: r.GetCancelled(), Percent: r.GetProgressPercent(), Message: r.GetProgressMessage(),
		})
	}
	return to
}

func functionInfoOf(f *pb.Function) FunctionInfo {
	return FunctionInfo{
		Name: f.GetName(), Workers: int(f.GetWorkers()), FreeSlots: int(f.GetFreeSlots()), Queued: f.GetQueued(),
		QueuedBytes: f.GetQueuedBytes(), Running: f.GetRunning(), Scheduled: f.GetScheduled(), OldestAge: f.GetOldestAge().AsDuration(),
		SubmittedRate: f.GetSubmittedPerSecond(), FinishedRate: f.GetFinishedPerSecond(), Submitted: f.GetSubmitted(),
		Succeeded: f.GetSucceeded(), Failed: f.GetFailed(), Cancelled: f.GetCancelled(), Expired: f.GetExpired(),
		Retried: f.GetRetried(), Paused: f.GetPaused(),
	}
}
