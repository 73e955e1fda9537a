package api

import (
	"context"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

func (s *Admin) PauseFunction(ctx context.Context, req *pb.PauseFunctionRequest) (*pb.PauseFunctionResponse, error) {
	was, err := s.pause(ctx, req.GetFunction(), true)
	if err != nil {
		return nil, err
	}
	return &pb.PauseFunctionResponse{WasPaused: was}, nil
}

func (s *Admin) ResumeFunction(ctx context.Context, req *pb.ResumeFunctionRequest) (*pb.ResumeFunctionResponse, error) {
	was, err := s.pause(ctx, req.GetFunction(), false)
	if err != nil {
		return nil, err
	}
	return &pb.ResumeFunctionResponse{WasPaused: was}, nil
}

func (s *Admin) pause(ctx context.Context, function string, paused bool) (was bool, err error) {
	if err := task.CheckFunctionName(function); err != nil {
		return false, Refuse(err)
	}
	if was, err = s.backend.PauseFunction(ctx, function, paused); err != nil {
		return false, failed(ctx, s.log.log, err)
	}
	return was, nil
}

// drainHere drains a worker at this balancer. The response has one entry in Nodes if it is connected.
func (s *Admin) drainHere(req *pb.DrainWorkerRequest) (*pb.DrainWorkerResponse, error) {
	if err := task.CheckWorkerID(req.GetWorkerId()); err != nil {
		return nil, Refuse(err)
	}
	if !s.backend.DrainWorker(req.GetWorkerId()) {
		return &pb.DrainWorkerResponse{}, nil
	}
	return &pb.DrainWorkerResponse{Nodes: []string{s.ownCoverage().GetNode()}}, nil
}
