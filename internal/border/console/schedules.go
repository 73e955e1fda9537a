package console

import (
	"cmp"
	"fmt"
	"html/template"
	"path"
	"slices"
	"strings"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/timespan"
)

// scheduleData is a schedule in the templates "schedules" and "schedule".
type scheduleData struct {
	ID, Function, When, Zone, State, Note, Problem string
	Overlap, CatchUp, Waiting, RunsLeft            string
	FromFile, MayPause, MayResume, MayStart        bool
	Shown                                          string // its scheduleVersion
	Ticks                                          []tickData
	Runs                                           []scheduleRunData
}

type tickData struct{ Local, UTC string }

type scheduleRunData struct {
	Time                  template.HTML
	Cause, Status, TaskID string
	TaskIsGone            bool
	State                 *stateData // nil unless the task has ended
}

// The keys of words for the values of enums.
var (
	overlapWords = map[pb.Overlap]string{
		pb.Overlap_OVERLAP_SKIP: "OverlapSkip", pb.Overlap_OVERLAP_QUEUE_ONE: "OverlapQueue",
		pb.Overlap_OVERLAP_CANCEL_RUNNING: "OverlapCancel", pb.Overlap_OVERLAP_ALLOW: "OverlapAllow",
	}
	catchUpWords = map[pb.CatchUp]string{pb.CatchUp_CATCH_UP_LAST: "CatchUpLast", pb.CatchUp_CATCH_UP_NONE: "CatchUpNone", pb.CatchUp_CATCH_UP_ALL: "CatchUpAll"}
	causeWords   = map[pb.RunCause]string{pb.RunCause_RUN_CAUSE_TICK: "ByTick", pb.RunCause_RUN_CAUSE_BACKFILL: "ByBackfill", pb.RunCause_RUN_CAUSE_MANUAL: "ByHand"}
	skipWords    = map[pb.RunStatus]string{
		pb.RunStatus_RUN_STATUS_SKIPPED_OVERLAP: "SkippedOverlap", pb.RunStatus_RUN_STATUS_SKIPPED_LATE: "SkippedLate", pb.RunStatus_RUN_STATUS_SKIPPED_EXISTS: "SkippedExists",
		pb.RunStatus_RUN_STATUS_SKIPPED_REFUSED: "SkippedRefused", pb.RunStatus_RUN_STATUS_SKIPPED_STOPPED: "SkippedStopped",
	}
)

func (p *page) listSchedules() (any, error) {
	resp, err := p.api.schedules.ListSchedules(p.r.Context(), &pb.ListSchedulesRequest{PageToken: p.r.FormValue("page")})
	if err != nil {
		return nil, err
	}
	all := make([]scheduleData, len(resp.Schedules))
	for i, s := range resp.Schedules {
		all[i] = p.describeSchedule(s)
	}
	return struct {
		Schedules []scheduleData
		Next      string
	}{all, p.next(resp.NextPageToken)}, nil
}

func (p *page) schedule() (any, error) {
	resp, err := p.api.schedules.GetSchedule(p.r.Context(), &pb.GetScheduleRequest{ScheduleId: p.r.FormValue("id")})
	if err != nil {
		return nil, err
	}
	p.Title += " " + resp.Schedule.ScheduleId
	d := p.describeSchedule(resp.Schedule)
	p.api.markGoneTasks(d.Runs)
	return d, nil
}

// allows reports whether the caller is an administrator, or one of the patterns of a right
// matches a name.
func (p *page) allows(patterns []string, name string) bool {
	return p.May.Administer || slices.ContainsFunc(patterns, func(pattern string) bool {
		// In a right, * also matches slashes. Neither has a space or another special character.
		matches, _ := path.Match(strings.ReplaceAll(pattern, "/", " "), strings.ReplaceAll(name, "/", " "))
		return matches
	})
}

func (p *page) describeSchedule(s *pb.Schedule) scheduleData {
	zone, err := time.LoadLocation(s.TimeZone)
	if err != nil {
		zone = time.UTC
	}
	when := slices.Clone(s.Cron)
	if s.Every != nil {
		when = append(when, fmt.Sprintf(p.T["Every"], timespan.Exact(s.Every.AsDuration())))
	}
	if s.Offset != nil { // only with Every
		when[len(when)-1] += " + " + timespan.Exact(s.Offset.AsDuration())
	}
	d := scheduleData{
		ID: s.ScheduleId, Function: s.Task.GetFunction(), When: clean(strings.Join(when, "; ")), Zone: zone.String(), State: p.scheduleState(s),
		Note: clean(s.Note), Problem: clean(s.Problem), Overlap: p.T[overlapWords[s.Overlap]], CatchUp: p.T[catchUpWords[s.CatchUp]],
		Waiting: p.number(int64(s.WaitingRuns)), FromFile: s.FromFile, Shown: scheduleVersion(s),
	}
	if s.OptionalRunsLeft != nil {
		d.RunsLeft = p.number(s.GetRunsLeft())
	}
	manages := p.allows(p.Caller.GetSchedule(), d.ID)
	d.MayStart = manages && p.allows(p.Caller.GetSubmit(), d.Function)
	d.MayPause = manages && !s.FromFile && (!s.Paused || s.WaitingRuns > 0)
	d.MayResume = d.MayStart && s.Paused && (!s.FromFile || s.PausedByFailures)
	for _, t := range s.NextTimes {
		d.Ticks = append(d.Ticks, tickData{t.AsTime().In(zone).Format(timeFormat), t.AsTime().Format(timeFormat)})
	}
	for _, r := range s.LastRuns {
		d.Runs = append(d.Runs, p.describeRun(r))
	}
	return d
}

func (lc locale) scheduleState(s *pb.Schedule) string {
	switch {
	case s.Problem != "":
		return lc.T["Blocked"]
	case s.PausedByFailures:
		return lc.T["PausedByFailures"]
	case s.Paused:
		return lc.T["Paused"]
	case len(s.NextTimes) == 0:
		return lc.T["HasEnded"]
	}
	return lc.T["Active"]
}

func (p *page) describeRun(r *pb.ScheduleRun) scheduleRunData {
	d := scheduleRunData{Time: moment(r.ScheduledTime), Cause: p.T[causeWords[r.Cause]], Status: strings.ToLower(p.T["Enqueued"]), TaskID: r.TaskId}
	if r.Skipped > 0 {
		d.Status = fmt.Sprintf(p.T["Skipped"], p.number(r.Skipped), cmp.Or(short(r.Message, 200), p.T[skipWords[r.Status]]))
	}
	if r.TaskState != pb.TaskState_TASK_STATE_UNSPECIFIED {
		d.State = new(p.state(r.TaskState))
	}
	return d
}
