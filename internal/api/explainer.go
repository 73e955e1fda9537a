package api

import (
	"context"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/explain"
	"reparto/internal/core/task"
)

func (s *Tasks) ExplainTask(ctx context.Context, req *pb.ExplainTaskRequest) (*pb.ExplainTaskResponse, error) {
	if err := task.CheckID(req.GetTaskId()); err != nil {
		return nil, Refuse(err)
	}
	if err := s.mayKnow(ctx, req.GetTaskId()); err != nil {
		return nil, err
	}
	x, err := s.backend.ExplainTask(ctx, req.GetTaskId())
	if err != nil {
		return nil, failed(ctx, s.log.log, err)
	}
	x.Step = visibleTry(ctx, x.Step)
	resp, err := s.explainer(ctx).Explain(ctx, x)
	if err != nil {
		return nil, err
	}
	resp.Cause = causeToWire(x.Record.Cause())
	return resp, nil
}

// explainer returns an Explainer with the rights of the caller.
func (s *Tasks) explainer(ctx context.Context) *explain.Explainer {
	who := admission.From(ctx)
	e := &explain.Explainer{
		Backend: s.backend, HasBlobs: s.opt.Payloads != nil,
		SeesAll: who.SeesAll(), Sees: func(r *task.Record) bool { return seesTask(who, r) },
		SeesStepErrors: !who.IsEndUser(), RetryLimits: who.RetryLimits(),
		WhyNot: whyNot, Awaited: s.awaited, AwaitedSignals: s.awaitedSignals, Offering: s.admin.offering,
		Failed: func(err error) error { return failed(ctx, s.log.log, err) },
	}
	if s.opt.Cluster != nil {
		e.Nodes = s.opt.Nodes
	}
	return e
}

// offering returns the balancers that have a worker for a valid function.
func (s *Admin) offering(ctx context.Context, function string) (balancers []string) {
	answers, _, _ := workersCall.gather(ctx, s, &pb.ListWorkersRequest{Function: function, PageSize: 1}, true)
	for _, a := range answers {
		if len(a.resp.GetWorkers()) > 0 {
			balancers = append(balancers, a.node)
		}
	}
	return balancers
}

// awaited returns the dependencies or children for which a task waits, or nil.
func (s *Tasks) awaited(ctx context.Context, r *task.Record) (*pb.Waiting, error) {
	if r.Waiting() {
		_, waiting, err := s.dependencies(ctx, r)
		return waiting, err
	}
	if !r.AwaitsChildren() {
		return nil, nil
	}
	saves, err := s.backend.StoredSaves(ctx, task.SaveNotes(r.ID), 0)
	if err != nil {
		return nil, failed(ctx, s.log.log, err)
	}
	if open := saves.Awaited(); len(open) > 0 { // the notes may be a write behind or ahead of the record
		return &pb.Waiting{Open: int32(len(open)), TaskIds: open[:min(len(open), maxNamedOpen)]}, nil
	}
	return nil, nil
}
