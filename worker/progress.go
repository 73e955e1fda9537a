package worker

import (
	"context"
	"math"
	"slices"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/clip"
	"reparto/worker/internal/output"
	"reparto/worker/internal/steps"
)

// maxProgressLen is the protocol's limit for the message, in bytes.
const maxProgressLen = 1024

// ReportProgress sends the progress of a task to the balancer, which shows it to
// operators, and adds it to the output of an enqueued task; see Emit. ctx must be the handler's
// context or derived from it. With any other context, and after the handler has returned,
// ReportProgress does nothing.
//
// percent is limited to 0 to 100, and message is cut at 1024 bytes. The output gets at
// most five reports a second, and always the last one. ReportProgress never blocks and may be
// called often and from any goroutine. While a handler replays saved steps, only its last report is sent.
func ReportProgress(ctx context.Context, percent float64, message string) {
	if math.IsNaN(percent) {
		percent = 0
	}
	percent, message = min(max(percent, 0), 100), clip.Valid(message, maxProgressLen)
	steps.RunIn(ctx).Progress(func() {
		if j, ok := ctx.Value(jobKey{}).(*job); ok {
			j.pool.setProgress(j, &pb.Progress{Token: j.answer.Token, Percent: percent, Message: message})
		} else {
			output.RecorderIn(ctx).Progress(percent, message)
		}
	})
}

func (p *pool) setProgress(j *job, report *pb.Progress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if j.state != running {
		return
	}
	if j.progress == nil { // else it is listed
		p.withProgress = append(p.withProgress, j)
	}
	j.progress = report
	j.stream().Progress(report.Percent, report.Message)
	p.signal()
}

// takeProgress moves progress reports of running jobs into the frame, as many as fit
// beside the size bytes already in it. The caller holds p.mu.
func (p *pool) takeProgress(f *frame, lim limits, size int) {
	taken := 0
	for _, j := range p.withProgress {
		size += len(j.progress.Message) + 32
		if len(f.pb.Progress) == lim.frameTasks || size > lim.frameBytes && !f.empty() {
			break
		}
		if j.state == running {
			f.pb.Progress = append(f.pb.Progress, j.progress)
		}
		j.progress = nil
		taken++
	}
	p.withProgress = slices.Delete(p.withProgress, 0, taken)
}
