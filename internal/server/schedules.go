package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
	_ "time/tzdata" // for machines without a database of time zones

	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/host/smallfile"
	"reparto/internal/server/schedulefile"
)

// ReadSchedules returns the content of a file for Options.Schedules, if it is valid.
func ReadSchedules(ctx context.Context, path string) ([]byte, error) {
	text, err := smallfile.Read(ctx, path)
	if err != nil {
		return nil, err
	}
	all, err := schedulefile.Parse(path, text)
	if err != nil {
		return nil, err
	}
	if err := api.CheckScheduleFile(all); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// openSchedules passes the file of schedules to the scheduler.
func (s *Server) openSchedules(ctx context.Context) (err error) {
	if s.metrics != nil {
		s.metrics.WatchSchedules(s.services.Scheduler().Stats, s.o.MeasuredSchedules)
	}
	switch {
	case s.o.Schedules != "" && s.restarted:
		err = s.setSchedules(s.scheduleFile)
	case s.o.Schedules != "":
		if s.scheduleFile, err = smallfile.Read(ctx, s.o.Schedules); err == nil {
			err = s.setSchedules(s.scheduleFile)
		}
	case s.cluster == nil: // otherwise another balancer may have a file
		err = s.services.SetScheduleFile(nil)
	}
	if err != nil {
		return fmt.Errorf("schedules: %w", err)
	}
	return nil
}

func (s *Server) setSchedules(text []byte) error {
	all, err := schedulefile.Parse(s.o.Schedules, text)
	if err != nil {
		return err
	}
	if err := s.services.SetScheduleFile(all); err != nil {
		return fmt.Errorf("%s: %w", s.o.Schedules, err)
	}
	return nil
}

// schedulesInterval is how often the file of schedules is checked for changes.
const schedulesInterval = 300 * time.Millisecond

// runSchedules runs the schedules and follows their file until ctx ends.
func (s *Server) runSchedules(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.services.Scheduler().Run(ctx) })
	if !smallfile.Again(s.o.Schedules) { // there is none, or it is a pipe
		return
	}
	smallfile.Watch(ctx, s.o.Schedules, s.scheduleFile, schedulesInterval, func(text []byte, err error) {
		if err == nil {
			err = s.setSchedules(text)
		}
		if err != nil {
			s.o.Log.Error("the file of schedules can't be used; the schedules stay as they are", "error", err)
			return
		}
		s.scheduleFile = text
	})
}

// tickStagger is how long each older balancer leaves a tick to the one before it.
const tickStagger = 250 * time.Millisecond

// tickDelay is scheduler.Options.Delay. A task stays with the balancer that enqueues it, so one
// without a worker for the function waits until all others have had their turn: the ranking lacks
// older balancers, and workers that have just connected.
func (s *Server) tickDelay(function string) time.Duration {
	if len(s.dispatch.Workers(function, "", 1)) > 0 {
		return 0
	}
	connected := slices.DeleteFunc(s.cluster.Nodes(), func(n dispatch.NodeInfo) bool { return !n.Connected })
	if len(connected) < 2 {
		return 0
	}
	return time.Second + time.Duration(len(connected))*tickStagger
}

// servesTicks is scheduler.Options.Serves. The tasks of a function with a home go there, whichever
// balancer enqueues them.
func (s *Server) servesTicks(function string) bool {
	limits, _ := s.dispatch.FunctionLimits(function)
	return !limits.ClusterWide() && len(s.dispatch.Workers(function, "", 1)) > 0
}
