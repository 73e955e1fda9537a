package worker

import (
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/method"
	"reparto/worker/internal/output"
	"reparto/worker/internal/steps"
)

// limits are the balancer's limits for what a worker sends.
type limits struct {
	payload    int // bytes of a result
	message    int // bytes of a message
	frameTasks int
	frameBytes int
}

func limitsOf(l *pb.WorkerLimits) limits {
	message := orDefault(l.GetMaxMessageBytes(), defaultMaxMessage)
	return limits{
		payload:    orDefault(l.GetMaxPayloadBytes(), defaultMaxPayload),
		message:    message,
		frameTasks: min(orDefault(int64(l.GetMaxFrameTasks()), defaultFrameTasks), defaultFrameTasks),
		frameBytes: min(maxFrameBytes, message),
	}
}

func orDefault(n int64, or int) int {
	if n <= 0 {
		return or
	}
	return int(n)
}

// frame is a reusable WorkRequest, with the jobs that its answers belong to.
type frame struct {
	pb   pb.WorkRequest
	jobs []*job
}

func (f *frame) reset() {
	results, progress := f.pb.TaskResults, f.pb.Progress
	clear(results)
	clear(progress)
	clear(f.jobs)
	f.pb.TaskResults, f.pb.Progress = results[:0], progress[:0]
	f.pb.Heartbeat, f.pb.Drain, f.pb.Output, f.pb.Saves, f.pb.RunningSteps = nil, nil, nil, nil, nil
	f.pb.Pause = nil
	f.jobs = f.jobs[:0]
}

func (f *frame) empty() bool {
	return len(f.pb.TaskResults) == 0 && len(f.pb.Progress) == 0 && len(f.pb.Output) == 0 && len(f.pb.Saves) == 0 &&
		len(f.pb.RunningSteps) == 0 && f.pb.Heartbeat == nil && f.pb.Drain == nil && f.pb.Pause == nil
}

// take moves saves and finished answers into the frame, as many as fit, each after its job's output, then
// output and progress reports of running jobs. The answers stop counting against the worker's capacity now, because once
// the frame is on the wire, the balancer may reuse their slots before Send returns. If
// the balancer acknowledges answers, the pool keeps them until then.
func (p *pool) take(f *frame, lim limits) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.abandonErr != nil {
		return
	}
	room := output.Frame{WorkRequest: &f.pb, Limit: lim.frameBytes}
	p.saves.Take(&room, lim.message)
	for j := p.finished.first; j != nil && len(f.jobs) < lim.frameTasks; j = p.finished.first {
		lim.enforce(&j.answer)
		if !j.output.Take(&room) {
			return
		}
		if room.Size += answerBytes(&j.answer); room.Size > lim.frameBytes && !f.empty() {
			return
		}
		p.finished.remove(j)
		j.state = sent
		p.sent++
		f.jobs = append(f.jobs, j)
		f.pb.TaskResults = append(f.pb.TaskResults, &j.answer)
	}
	p.output.Take(&room)
	p.takeProgress(f, lim, p.runningSteps.take(f, lim, room.Size))
}

// enforce replaces a result that is too large for this balancer with a failure. The limit
// may have been higher when the handler returned, in a session with another balancer.
func (l limits) enforce(a *pb.TaskResult) {
	size := len(a.Result)
	if most := min(l.payload, l.message-(answerBytes(a)-size)); size > max(most, 0) {
		a.Result, a.Failure = nil, resultTooLarge(size, most)
	}
}

// putBack undoes take for a frame that was not sent.
func (p *pool) putBack(f *frame) {
	p.mu.Lock()
	defer p.mu.Unlock()
	later := p.finished
	p.finished = list{}
	for _, j := range f.jobs {
		p.forget(j.answer.Token)
		*p.jobs.Add(j.answer.Token) = j
		j.state = finished
		p.finished.push(j)
	}
	for j := later.pop(); j != nil; j = later.pop() {
		p.finished.push(j)
	}
}

// answerBytes returns an upper bound of an answer's size in a frame.
func answerBytes(a *pb.TaskResult) int {
	n := len(a.TaskId) + len(a.Result) + len(a.ResultRef) + len(a.Journal) + 48
	if f := a.Failure; f != nil {
		n += len(f.Reason) + len(f.Message) + len(f.Status) + len(f.Stack) + len(f.ErrorType) + len(f.Step) + 60
	}
	if len(a.Journal) > 0 || a.ReplacesJournal {
		n += 8
	}
	if a.ResultJsonString {
		n += 2
	}
	if a.StepsOverlapped {
		n += 2
	}
	for _, failed := range a.FailedSteps {
		n += proto.Size(failed) + steps.ReportOverhead
	}
	for _, name := range a.RepeatedSteps {
		n += len(name) + steps.ReportOverhead
	}
	for _, wait := range a.Suspend {
		n += steps.Weight(wait)
	}
	if len(a.ResultMetadata) > 0 {
		n += method.Bytes(a.ResultMetadata) + 16*len(a.ResultMetadata)
	}
	return n
}
