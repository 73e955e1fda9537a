package worker

import (
	"maps"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
)

// runningSteps has the last report of each job whose handler has made one. The pool's mutex guards it.
type runningSteps struct {
	last map[*job]*pb.RunningStep
	// unsent has those of them that this session has not sent.
	unsent map[*job]*pb.RunningStep
}

// reportRunning is steps.Host.Running.
func (j *job) reportRunning(report *pb.RunningStep) {
	p := j.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if j.state != running {
		return
	}
	report.Token = j.answer.GetToken()
	p.runningSteps.set(j, report)
	p.signal()
}

func (r *runningSteps) set(j *job, report *pb.RunningStep) {
	if r.last == nil {
		r.last, r.unsent = map[*job]*pb.RunningStep{}, map[*job]*pb.RunningStep{}
	}
	r.last[j], r.unsent[j] = report, report
}

// drop forgets a job whose handler has returned.
func (r *runningSteps) drop(j *job) {
	if len(r.last) > 0 {
		delete(r.last, j)
		delete(r.unsent, j)
	}
}

// rewind makes a new session send all reports, since its balancer may have restarted.
func (r *runningSteps) rewind() { maps.Copy(r.unsent, r.last) }

// take moves reports into the frame, as many as fit, and returns its size.
func (r *runningSteps) take(f *frame, lim limits, size int) int {
	const framing = 8
	if len(r.unsent) == 0 {
		return size
	}
	for j, report := range r.unsent {
		with := size + proto.Size(report) + framing
		if len(f.pb.GetRunningSteps()) == lim.frameTasks || with > lim.frameBytes && !f.empty() {
			break
		}
		f.pb.RunningSteps, size = append(f.pb.RunningSteps, report), with
		delete(r.unsent, j)
	}
	return size
}
