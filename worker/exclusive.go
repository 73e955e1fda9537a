package worker

import (
	"context"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
)

// lateSaveLimit is how long a handler whose attempt has timed out waits for the answer to a save. Nothing can cancel
// that wait, since the handler's context has ended.
const lateSaveLimit = 20 * time.Second

// exclusiveFunctions returns Register.exclusive_functions, in ascending order.
func (o *Options) exclusiveFunctions(h Handlers) []string {
	return slices.DeleteFunc(o.functions(h), func(name string) bool {
		if overlaps, isSet := o.RetryWhileRunning[name]; isSet {
			return overlaps
		}
		return !isJob(h[name])
	})
}

// isExclusive reports whether the balancer waits for the handler after the attempt's timeout.
func (j *job) isExclusive() bool {
	_, found := slices.BinarySearch(j.pool.exclusive, j.function)
	return found && j.takesSaves
}

// awaitLateSave is for a save that has no answer when the job's context has ended. If only the attempt has timed out,
// the balancer still takes a step, which the retry would otherwise repeat.
func (j *job) awaitLateSave(s *pb.Save, answered <-chan *pb.Saved) (*pb.Saved, error) {
	if len(s.GetSteps()) == 0 || !j.isExclusive() || !j.attemptTimedOut() {
		return nil, context.Cause(j)
	}
	select {
	case answer := <-answered:
		if answer.GetError() == nil {
			return answer, nil
		}
	case <-time.After(lateSaveLimit):
	case <-j.pool.ended:
	}
	return nil, context.Cause(j)
}
