package httpport

import (
	"net/http"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/taskheader"
	"reparto/internal/text/parse"
)

var newTimeParameters = []option[pb.RescheduleTaskRequest]{
	{"delay", func(req *pb.RescheduleTaskRequest, v string) error { return taskheader.SetDuration(&req.Delay, v) }},
	{"run_at", func(req *pb.RescheduleTaskRequest, v string) error {
		return taskheader.SetTime(&req.RunAt, withPlus(v))
	}},
	{"ttl", func(req *pb.RescheduleTaskRequest, v string) error { return taskheader.SetDuration(&req.TimeToLive, v) }},
}

// Both routes refuse a dry run, which only RescheduleTasks has. The first also refuses a time, since the task
// would run before it.
var (
	runNowNames = names{
		misplaced: append(namesOf(newTimeParameters), "dry_run"),
		instead:   "; for another time, use /reschedule, and for a dry run RescheduleTasks",
	}
	rescheduleNames = names{
		query: namesOf(newTimeParameters), aliases: []string{"time_to_live"}, misplaced: []string{"dry_run"},
	}
)

func (b *Border) runTaskNow(w http.ResponseWriter, r *http.Request) error {
	return b.giveNewTime(w, r, &pb.RescheduleTaskRequest{})
}

// rescheduleTask needs a time. Otherwise a request that has it in another place would run the task at once.
func (b *Border) rescheduleTask(w http.ResponseWriter, r *http.Request) error {
	req, query := &pb.RescheduleTaskRequest{}, r.URL.Query()
	if !query.Has("ttl") {
		query["ttl"] = query["time_to_live"]
	}
	for _, p := range newTimeParameters {
		if _, err := p.apply(req, query[p.name]); err != nil {
			return badParameter(p.name, err.Error())
		}
	}
	if req.GetDelay() == nil && req.GetRunAt() == nil {
		return badParameter("delay", "is missing; give it or run_at in the query, or use /run-now")
	}
	return b.giveNewTime(w, r, req)
}

func (b *Border) giveNewTime(w http.ResponseWriter, r *http.Request, req *pb.RescheduleTaskRequest) error {
	req.TaskId = parse.FromSegment(r.PathValue("id"))
	resp, err := do[*pb.RescheduleTaskResponse](r.Context(), b, r, pb.TaskService_RescheduleTask_FullMethodName, req)
	if err != nil {
		return err
	}
	return writeTask(w, http.StatusOK, resp.GetTask())
}
