package console

import (
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/schedule"
)

// changeSchedule serves the forms of a schedule's page.
func (a *action) changeSchedule() (outcome, error) {
	ctx, id := a.r.Context(), a.subject.name
	var word string
	var err error
	switch a.r.PathValue("do") {
	case "pause":
		word = "SchedulePaused"
		_, err = a.api.schedules.PauseSchedule(ctx, &pb.PauseScheduleRequest{ScheduleId: id})
	case "resume":
		word = "ScheduleResumed"
		_, err = a.api.schedules.ResumeSchedule(ctx, &pb.ResumeScheduleRequest{ScheduleId: id})
	case "trigger":
		return a.trigger()
	case "backfill":
		return a.backfill()
	default:
		err = status.Error(codes.NotFound, "a schedule can be paused, resumed, triggered or backfilled")
	}
	if err != nil {
		return outcome{}, err
	}
	return a.done(word), nil
}

func (a *action) trigger() (outcome, error) {
	resp, err := a.api.schedules.TriggerSchedule(a.r.Context(), &pb.TriggerScheduleRequest{
		ScheduleId: a.subject.name,
		RequestId:  a.r.PostFormValue("ticket"), // a copy of the form may reach another balancer
	})
	if err != nil {
		return outcome{}, err
	}
	if resp.GetRun().GetSkipped() == 0 {
		return a.done("RunAdded"), nil
	}
	result := a.done("RunSkipped")
	result.notice.Warns = true
	return result, nil
}

func (a *action) backfill() (outcome, error) {
	from, err := parseTime(a.r.PostFormValue("from"))
	if err != nil {
		return outcome{}, atField("from", err)
	}
	to, err := parseTime(a.r.PostFormValue("to"))
	if err != nil {
		return outcome{}, atField("to", err)
	}
	req := &pb.BackfillScheduleRequest{ScheduleId: a.subject.name, FromTime: from, ToTime: to}
	existing, exact := a.api.countTicksWithTasks(req) // first, since the backfill adds some
	resp, err := a.api.schedules.BackfillSchedule(a.r.Context(), req)
	if err != nil {
		return outcome{}, atFieldOf(map[reason.Reason]string{reason.FromTime: "from", reason.ToTime: "to"}, err)
	}
	n := notice{Text: fmt.Sprintf(a.T["Backfilled"], a.subject.name, a.number(int64(resp.GetRuns())))}
	if existing > 0 || !exact {
		n.Text += " " + fmt.Sprintf(a.T["TicksExisted"], a.bound(existing, exact))
		n.Warns = true
	}
	return outcome{a.subject.page, n}, nil
}

// countTicksWithTasks counts the ticks in the period of a backfill whose tasks exist. If the search has failed or run
// out of time, exact is false.
func (cl *clients) countTicksWithTasks(req *pb.BackfillScheduleRequest) (n int64, exact bool) {
	from, to := req.GetFromTime().AsTime(), time.Now()
	if req.GetToTime() != nil {
		to = req.GetToTime().AsTime()
	}
	isTickOfPeriod := func(t *pb.Task) bool {
		id, at, ok := schedule.OfTask(t.GetTaskId())
		isTick := ok && t.GetTaskId() == id+"@"+schedule.Run{Time: at}.Stamp() // and no manual run
		return isTick && !at.Before(from) && !at.After(to)
	}
	list := &pb.ListTasksRequest{Filter: &pb.TaskFilter{IdPrefix: req.GetScheduleId() + "@", NoParent: true}}
	found, rest, err := cl.search(list, schedule.MaxWaiting, isTickOfPeriod)
	return int64(len(found)), err == nil && rest == ""
}
