package schedules

import (
	"math"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
)

func (s *Schedule) wire() *pb.Schedule {
	w := &pb.Schedule{
		ScheduleId: s.ID, Cron: s.Cron, Every: duration(s.Every), Offset: duration(s.Offset), TimeZone: s.Zone,
		StartTime: timestamp(s.Start), EndTime: timestamp(s.End), Jitter: duration(s.Jitter), Task: s.Task.wire(),
		Overlap: enumOf[pb.Overlap](s.Overlap), CatchUp: enumOf[pb.CatchUp](s.CatchUp), CatchUpWindow: duration(s.CatchUpWindow),
		Paused: s.Paused, Note: s.Note, PauseAfterFailures: clamp(s.PauseAfterFailures),
	}
	if s.RunsLeft != nil {
		w.OptionalRunsLeft = &pb.Schedule_RunsLeft{RunsLeft: *s.RunsLeft}
	}
	return w
}

func (t *Task) wire() *pb.EnqueueTask {
	w := &pb.EnqueueTask{
		Function: t.Function, Payload: t.Payload, Key: t.Key, Metadata: t.Metadata, Priority: clamp(t.Priority), MaxAttempts: clamp(t.MaxAttempts),
		AttemptTimeout: duration(t.AttemptTimeout), TimeToLive: duration(t.TTL), Retention: duration(t.Retention),
	}
	if c := t.OnFinish; c.Function != "" || len(c.Metadata) > 0 {
		w.OnFinish = &pb.Callback{Function: c.Function, Metadata: c.Metadata}
	}
	if b := t.Backoff; b != (client.Backoff{}) {
		w.Backoff = &pb.Backoff{Initial: duration(b.Initial), Multiplier: b.Multiplier, Maximum: duration(b.Maximum), Jitter: b.Jitter}
	}
	return w
}

func infoOf(w *pb.Schedule) Info {
	s := Schedule{
		ID: w.GetScheduleId(), Cron: w.GetCron(), Every: w.GetEvery().AsDuration(), Offset: w.GetOffset().AsDuration(), Zone: w.GetTimeZone(),
		Start: timeOf(w.GetStartTime()), End: timeOf(w.GetEndTime()), Jitter: w.GetJitter().AsDuration(), Task: taskOf(w.GetTask()),
		Overlap: Overlap(nameOf(w.GetOverlap())), CatchUp: CatchUp(nameOf(w.GetCatchUp())), CatchUpWindow: w.GetCatchUpWindow().AsDuration(),
		Paused: w.GetPaused(), Note: w.GetNote(), PauseAfterFailures: int(w.GetPauseAfterFailures()),
	}
	if w.GetOptionalRunsLeft() != nil {
		s.RunsLeft = new(w.GetRunsLeft())
	}
	return Info{
		Schedule: s, Next: each(w.GetNextTimes(), timeOf), Runs: each(w.GetLastRuns(), runOf), Version: w.GetVersion(), Owner: w.GetOwner(),
		FromFile: w.GetFromFile(), Waiting: int(w.GetWaitingRuns()), Failures: int(w.GetFailures()), PausedByFailures: w.GetPausedByFailures(),
		Problem: w.GetProblem(), ContentWithheld: w.GetContentWithheld(),
	}
}

func taskOf(w *pb.EnqueueTask) Task {
	b := w.GetBackoff()
	return Task{
		Function: w.GetFunction(), Payload: w.GetPayload(), Key: w.GetKey(), Metadata: w.GetMetadata(), Priority: int(w.GetPriority()), MaxAttempts: int(w.GetMaxAttempts()),
		Backoff:        client.Backoff{Initial: b.GetInitial().AsDuration(), Multiplier: b.GetMultiplier(), Maximum: b.GetMaximum().AsDuration(), Jitter: b.GetJitter()},
		AttemptTimeout: w.GetAttemptTimeout().AsDuration(), TTL: w.GetTimeToLive().AsDuration(), Retention: w.GetRetention().AsDuration(),
		OnFinish: client.Callback{Function: w.GetOnFinish().GetFunction(), Metadata: w.GetOnFinish().GetMetadata()},
	}
}

func runOf(w *pb.ScheduleRun) Run {
	return Run{
		Time: timeOf(w.GetScheduledTime()), Cause: nameOf(w.GetCause()), Status: Status(nameOf(w.GetStatus())), TaskID: w.GetTaskId(),
		State: client.State(nameOf(w.GetTaskState())), Enqueued: timeOf(w.GetEnqueueTime()), Skipped: w.GetSkipped(), Message: w.GetMessage(),
	}
}

// enum is an enum of the contract.
type enum interface {
	~int32
	protoreflect.Enum
	String() string
}

func prefixOf[E enum]() string { return strings.TrimSuffix(E(0).String(), "UNSPECIFIED") }

// nameOf returns the name of a value without its prefix; empty if it is unspecified.
func nameOf[E enum](v E) string {
	if v == 0 {
		return ""
	}
	return strings.TrimPrefix(v.String(), prefixOf[E]())
}

// enumOf is the reverse of nameOf. An unknown name gives a value that the balancer rejects.
func enumOf[E enum, N ~string](name N) E {
	if name == "" {
		return 0
	}
	if v := E(0).Descriptor().Values().ByName(protoreflect.Name(prefixOf[E]() + string(name))); v != nil {
		return E(v.Number())
	}
	return -1
}

// clamp converts n so that a value out of range stays out of range.
func clamp(n int) int32 { return int32(min(max(n, math.MinInt32), math.MaxInt32)) }

func duration(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

func timestamp(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}

func timeOf(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}

func each[W, T any](all []W, convert func(W) T) (converted []T) {
	for _, w := range all {
		converted = append(converted, convert(w))
	}
	return converted
}
