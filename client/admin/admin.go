// Package admin is the SDK for operators: it lists the workers and functions of a
// balancer, pauses and limits functions, and drains workers.
//
//	c, err := client.Dial("localhost:9090")
//	if err != nil { … }
//	defer c.Close()
//	for w, err := range admin.New(c).Workers(ctx, "") { … }
//
// Listings describe the balancer that answers; see ClusterView for all that share its store.
//
// All calls block until the balancer answers. While no balancer accepts a call, it is
// retried for as long as the Client's connect timeout. The errors are *client.Error.
package admin

import (
	"context"
	"iter"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/paging"
)

// Admin makes administrative calls. All methods may be called concurrently.
type Admin struct {
	client *client.Client
	// These are set in a View.
	cluster bool
	covered *coverageLog
}

// New returns an Admin that uses the connection of c. The caller still closes c.
func New(c *client.Client) *Admin { return &Admin{client: c} }

// Pause stops the balancer from assigning tasks of a function, and reports whether the
// function was paused already. The balancer still accepts such tasks. Workers finish the
// tasks that they hold, and a task in a worker's prefetch may start after Pause has
// returned. If the balancer has a store, the pause survives a restart.
func (a *Admin) Pause(ctx context.Context, function string) (was bool, err error) {
	resp := &pb.PauseFunctionResponse{}
	err = a.client.Invoke(ctx, pb.AdminService_PauseFunction_FullMethodName, &pb.PauseFunctionRequest{Function: function}, resp)
	return resp.GetWasPaused(), err
}

// Resume ends a pause, and reports whether there was one.
func (a *Admin) Resume(ctx context.Context, function string) (was bool, err error) {
	resp := &pb.ResumeFunctionResponse{}
	err = a.client.Invoke(ctx, pb.AdminService_ResumeFunction_FullMethodName, &pb.ResumeFunctionRequest{Function: function}, resp)
	return resp.GetWasPaused(), err
}

// DrainWorker stops the balancer, and all that share its store, from assigning tasks to a
// worker. The worker finishes the tasks that it holds and then disconnects; DrainWorker does
// not wait for that. If no worker with this ID is connected, the error has reason
// WORKER_NOT_FOUND. Use Drain to learn whether all balancers were reached.
func (a *Admin) DrainWorker(ctx context.Context, workerID string) error {
	return a.client.Invoke(ctx, pb.AdminService_DrainWorker_FullMethodName, &pb.DrainWorkerRequest{WorkerId: workerID}, &pb.DrainWorkerResponse{})
}

// Checkpoint copies the store of durable tasks into a new directory on the balancer's
// machine, and returns its path. The copy contains every task that was acknowledged
// before the call. The balancer continues to work meanwhile, and keeps only the newest
// copies. The error has reason NO_CHECKPOINTS if the store is in memory, and
// CHECKPOINT_FAILED if the disk is full or does not answer, or another copy is being
// made.
func (a *Admin) Checkpoint(ctx context.Context) (directory string, err error) {
	resp := &pb.CreateCheckpointResponse{}
	err = a.client.Invoke(ctx, pb.AdminService_CreateCheckpoint_FullMethodName, &pb.CreateCheckpointRequest{}, resp)
	return resp.GetDirectory(), err
}

// Server describes the balancer.
func (a *Admin) Server(ctx context.Context) (Server, error) {
	resp := &pb.GetServerInfoResponse{}
	err := a.client.Invoke(ctx, pb.AdminService_GetServerInfo_FullMethodName, &pb.GetServerInfoRequest{Cluster: a.cluster}, resp)
	a.covered.add(resp.GetCoverage())
	return serverOf(resp), err
}

// Workers yields the connected workers that offer a function, or all workers if function
// is empty, ordered by ID. It requests one page at a time and ends at the first error.
func (a *Admin) Workers(ctx context.Context, function string) iter.Seq2[Worker, error] {
	return paging.All(func(token string) ([]*pb.Worker, string, error) {
		req, resp := &pb.ListWorkersRequest{Function: function, PageSize: paging.Size, PageToken: token, Cluster: a.cluster}, &pb.ListWorkersResponse{}
		err := a.client.Invoke(ctx, pb.AdminService_ListWorkers_FullMethodName, req, resp)
		a.covered.add(resp.GetCoverage())
		return resp.GetWorkers(), resp.GetNextPageToken(), err
	}, workerOf)
}

// Functions yields the functions that have a worker, a task or limits, ordered by name.
// It requests one page at a time and ends at the first error.
func (a *Admin) Functions(ctx context.Context) iter.Seq2[Function, error] {
	return paging.All(func(token string) ([]*pb.Function, string, error) {
		req, resp := &pb.ListFunctionsRequest{PageSize: paging.Size, PageToken: token, Cluster: a.cluster}, &pb.ListFunctionsResponse{}
		err := a.client.Invoke(ctx, pb.AdminService_ListFunctions_FullMethodName, req, resp)
		a.covered.add(resp.GetCoverage())
		return resp.GetFunctions(), resp.GetNextPageToken(), err
	}, functionOf)
}
