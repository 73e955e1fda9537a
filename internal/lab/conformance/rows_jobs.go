package conformance

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
	"reparto/internal/wire/retentionmark"
)

const dayMs = 24 * hourMs

var defaultJob = script.JobOptions{
	MaxAttempts: 20, AttemptTimeoutMs: hourMs / 2, FailedRetentionMs: 7 * dayMs,
	Backoff: script.Backoff{InitialMs: 1000, MaximumMs: hourMs, Jitter: 0.2},
}

var customJob = script.JobOptions{
	MaxAttempts: 7, Priority: 2, AttemptTimeoutMs: 1500, OnFinish: "ended",
	TimeToLiveMs: 2 * dayMs, RetentionMs: 3 * dayMs, FailedRetentionMs: dayMs,
	Backoff: script.Backoff{InitialMs: 250, MaximumMs: 9000, Multiplier: 3, Jitter: 0.5},
}

var jobRows = []Row{{
	"jobs/defaults",
	"A job has 20 attempts of 30 minutes, and pauses from a second to an hour with a jitter of 0.2. " +
		"A failed one is kept for a week, or for its retention if that is longer.",
	may | announced,
	func(x *scene) {
		x.connectForJobs()
		x.storesJob(script.Call{}, defaultJob)
		want := defaultJob
		want.RetentionMs, want.FailedRetentionMs = 30*dayMs, 30*dayMs
		x.storesJob(script.Call{Definition: script.JobOptions{RetentionMs: 30 * dayMs}}, want)
		x.storesJob(script.Call{Options: script.JobOptions{RetentionMs: 30 * dayMs}}, want)
	},
}, {
	"jobs/partial-backoff",
	"In a job's backoff, `initial` defaults to a second, and `maximum` to an hour, or a day if `initial` reaches that.",
	may | announced,
	func(x *scene) {
		x.connectForJobs()
		for given, completed := range map[script.Backoff]script.Backoff{
			{InitialMs: 5000}:   {InitialMs: 5000, MaximumMs: hourMs},
			{InitialMs: hourMs}: {InitialMs: hourMs, MaximumMs: dayMs},
			{MaximumMs: 9000}:   {InitialMs: 1000, MaximumMs: 9000},
			{Multiplier: 1}:     {InitialMs: 1000, MaximumMs: hourMs, Multiplier: 1},
		} {
			want := defaultJob
			want.Backoff = completed
			x.storesJob(script.Call{Definition: script.JobOptions{Backoff: given}}, want)
		}
	},
}, {
	"jobs/all-options",
	"Each task of a job has the options of its definition.",
	may | announced,
	func(x *scene) {
		x.connectForJobs()
		x.storesJob(script.Call{Definition: customJob}, customJob)
	},
}, {
	"jobs/call-wins",
	"Each option of a call replaces that of the definition, and a backoff does so as a whole.",
	may | announced,
	func(x *scene) {
		x.connectForJobs()
		own := script.JobOptions{
			MaxAttempts: 1, Priority: 5, AttemptTimeoutMs: 4000, OnFinish: "other",
			TimeToLiveMs: hourMs, RetentionMs: 2 * hourMs, FailedRetentionMs: 3 * hourMs,
		}
		want := own
		want.Backoff = customJob.Backoff
		x.storesJob(script.Call{Definition: customJob, Options: own}, want)

		own = script.JobOptions{Backoff: script.Backoff{InitialMs: 5000}}
		want = customJob
		want.Backoff = script.Backoff{InitialMs: 5000, MaximumMs: hourMs}
		x.storesJob(script.Call{Definition: customJob, Options: own}, want)
	},
}}

func (x *scene) connectForJobs() {
	x.connect()
}

// storesJob makes the SDK under test enqueue a job, and checks that the SDK's request has exactly the given options.
func (x *scene) storesJob(c script.Call, options script.JobOptions) {
	c = x.call("enqueue_job", "", c)
	call := next(x, "Enqueue", &x.balancer.enqueues)
	equal(x, "the number of tasks", len(call.request.GetTasks()), 1)
	got := call.request.GetTasks()[0]
	want := jobTask(c, options)
	if c.Definition.FailedRetentionMs == 0 && c.Options.FailedRetentionMs == 0 {
		want.Metadata = retentionmark.Marked(nil, want.GetFailedRetention().AsDuration())
	}
	want.TaskId, want.FreshId = got.GetTaskId(), got.GetFreshId()
	x.check(proto.Equal(got, want), "want the task {%v}, got {%v}", want, got)
	call.send(&pb.EnqueueResponse{Results: []*pb.Enqueued{{TaskId: got.GetTaskId()}}})
	x.done(c, "")
}

func jobTask(c script.Call, o script.JobOptions) *pb.EnqueueTask {
	t := &pb.EnqueueTask{
		Function:        c.Function,
		Payload:         fmt.Appendf(nil, "[%q]", c.Payload),
		MaxAttempts:     int32(o.MaxAttempts),
		Priority:        int32(o.Priority),
		AttemptTimeout:  optionalDuration(o.AttemptTimeoutMs),
		TimeToLive:      optionalDuration(o.TimeToLiveMs),
		Retention:       optionalDuration(o.RetentionMs),
		FailedRetention: optionalDuration(o.FailedRetentionMs),
		Backoff: &pb.Backoff{
			Initial:    optionalDuration(o.Backoff.InitialMs),
			Maximum:    optionalDuration(o.Backoff.MaximumMs),
			Multiplier: o.Backoff.Multiplier,
			Jitter:     o.Backoff.Jitter,
		},
	}
	if o.OnFinish != "" {
		t.OnFinish = &pb.Callback{Function: o.OnFinish}
	}
	return t
}

func optionalDuration(ms int64) *durationpb.Duration {
	if ms == 0 {
		return nil
	}
	return durationpb.New(duration(ms))
}
