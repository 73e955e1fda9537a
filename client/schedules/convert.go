package schedules

import (
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/reflect/protoreflect"

	"reparto/client"
	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
)

func (s *Schedule) wire() (*pb.Schedule, error) {
	w := &pb.Schedule{
		ScheduleId: s.ID, Cron: s.Cron, Every: convert.Duration(s.Every), Offset: convert.Duration(s.Offset), TimeZone: s.Zone,
		StartTime: convert.Timestamp(s.Start), EndTime: convert.Timestamp(s.End), Jitter: convert.Duration(s.Jitter), Task: s.Task.wire(),
		Overlap: enumOf[pb.Overlap](s.Overlap), CatchUp: enumOf[pb.CatchUp](s.CatchUp), CatchUpWindow: convert.Duration(s.CatchUpWindow),
		Paused: s.Paused, Note: s.Note, PauseAfterFailures: convert.Int32(s.PauseAfterFailures),
	}
	if s.RunsLeft != nil {
		w.OptionalRunsLeft = &pb.Schedule_RunsLeft{RunsLeft: *s.RunsLeft}
	}
	if s.FromStart {
		if err := convert.FromStart(w); err != nil {
			return nil, &client.Error{Code: codes.InvalidArgument, Reason: string(reason.Offset), Message: err.Error()}
		}
	}
	return w, nil
}

func infoOf(w *pb.Schedule) Info {
	s := Schedule{
		ID: w.GetScheduleId(), Cron: w.GetCron(), Every: w.GetEvery().AsDuration(), Offset: w.GetOffset().AsDuration(), Zone: w.GetTimeZone(),
		Start: convert.Time(w.GetStartTime()), End: convert.Time(w.GetEndTime()), Jitter: w.GetJitter().AsDuration(), Task: taskOf(w.GetTask()),
		Overlap: Overlap(nameOf(w.GetOverlap())), CatchUp: CatchUp(nameOf(w.GetCatchUp())), CatchUpWindow: w.GetCatchUpWindow().AsDuration(),
		Paused: w.GetPaused(), Note: w.GetNote(), PauseAfterFailures: int(w.GetPauseAfterFailures()),
	}
	if w.GetOptionalRunsLeft() != nil {
		s.RunsLeft = new(w.GetRunsLeft())
	}
	return Info{
		Schedule: s, Next: each(w.GetNextTimes(), convert.Time), Runs: each(w.GetLastRuns(), runOf), Version: w.GetVersion(), Owner: w.GetOwner(),
		FromFile: w.GetFromFile(), Waiting: int(w.GetWaitingRuns()), Failures: int(w.GetFailures()), PausedByFailures: w.GetPausedByFailures(),
		Problem: w.GetProblem(), ContentWithheld: w.GetContentWithheld(),
	}
}

func runOf(w *pb.ScheduleRun) Run {
	return Run{
		Time: convert.Time(w.GetScheduledTime()), Cause: nameOf(w.GetCause()), Status: Status(nameOf(w.GetStatus())), TaskID: w.GetTaskId(),
		State: client.State(nameOf(w.GetTaskState())), Enqueued: convert.Time(w.GetEnqueueTime()), Skipped: w.GetSkipped(), Message: w.GetMessage(),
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

func each[W, T any](all []W, convert func(W) T) (converted []T) {
	for _, w := range all {
		converted = append(converted, convert(w))
	}
	return converted
}
