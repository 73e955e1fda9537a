package steps

import (
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/clip"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/standin"
)

const (
	maxReports, maxReportLen = 1000, 256
	// reportRoom is what each list may have in one message, in bytes. Both fit into a frame beside a full journal.
	reportRoom = 112 << 10
	// ReportOverhead is more than an entry of a list needs beside its content.
	ReportOverhead = 4
)

// reports has what the balancer has yet to learn; see FAILED STEPS in worker.proto. The run's mutex guards it.
type reports struct {
	failed   []*received
	repeated []string
}

// takeFailed returns as many new failures as fit into a message.
func (r *Run) takeFailed() (taken []*pb.StepFailure) {
	for room := reportRoom; len(r.reports.failed) > 0 && len(taken) < maxReports && room > 0; {
		f := r.reports.failed[0]
		r.reports.failed = r.reports.failed[1:]
		if r.recorded(f) {
			report := &pb.StepFailure{
				Name: f.name, ErrorType: failure.TypeOf(f.err), Message: clip.Valid(standin.Text(f.err), maxReportLen),
				Tries: int32(f.call.repeats + 1),
			}
			taken = append(taken, report)
			room -= proto.Size(report) + ReportOverhead
		}
	}
	return taken
}

// takeRepeated returns as many names of dropped failures as fit into a message.
func (r *Run) takeRepeated() []string {
	room := reportRoom
	for i, name := range r.reports.repeated {
		room -= len(name) + ReportOverhead
		if room < 0 {
			return r.reports.repeated[:i]
		}
	}
	return r.reports.repeated
}
