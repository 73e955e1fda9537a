package console

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/parse"
)

// subject is what a form changes: a task, a function, a worker or a schedule.
type subject struct {
	// word is the key of the words that name the subject in a notice, such as "the task %s".
	word, name string
	// page shows the subject, and list the others of its kind.
	page, list string
	// version reads the present value of what the form carries in its field "shown". It is nil if the change makes
	// that comparison itself.
	version func() (string, error)
	// hasFields says that the form has fields that its page keeps if the subject has changed; see answerConflict.
	hasFields bool
}

func (s subject) describe(lc locale) string {
	if s.name == "" {
		return lc.T[s.word]
	}
	return fmt.Sprintf(lc.T[s.word], short(s.name, 128))
}

// taskVersion changes when a task ends, when it is retried, and when another task takes its ID. It stays the same
// while a task is queued, runs and waits, or nobody could cancel a task that does so in quick turns.
func taskVersion(t *pb.Task) string {
	return fmt.Sprint(t.GetEnqueueTime().AsTime().UnixMilli(), "-", t.GetFinishTime().AsTime().UnixMilli())
}

// waitVersion is like taskVersion, but also changes with the end of the task's wait.
func waitVersion(t *pb.Task) string {
	return fmt.Sprint(taskVersion(t), "-", t.GetRunAt().AsTime().UnixMilli())
}

func (a *action) aboutTask() subject { return a.task(taskVersion) }

func (a *action) aboutWait() subject { return a.task(waitVersion) }

// aboutQuestion returns to the page of the form, which may be that of a run or the list of approvals.
func (a *action) aboutQuestion() subject {
	s := a.aboutTask()
	s.page, s.list = back(a.r, s.page), back(a.r, s.list)
	return s
}

func (a *action) task(versionOf func(*pb.Task) string) subject {
	id := parse.FromSegment(a.r.PathValue("id"))
	return subject{word: "TheTask", name: id, page: taskPath(id), list: "/console/tasks", version: func() (string, error) {
		t, err := a.api.basicTask(id)
		return versionOf(t), err
	}}
}

func (cl *clients) basicTask(id string) (*pb.Task, error) {
	req := &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_BASIC, Blobs: true}
	resp, err := cl.tasks.GetTask(cl.r.Context(), req)
	return resp.GetTask(), err
}

func (a *action) aboutSelection() subject {
	return subject{word: "TheSelection", page: back(a.r, "/console/tasks")}
}

func (a *action) aboutFilter() subject {
	return subject{word: "TheSelection", page: bulkPath(a.r.PostFormValue("do"), a.filter())}
}

func (a *action) aboutNewTask() subject { return subject{word: "TheNewTask", page: "/console/try"} }

func (a *action) aboutPause() subject {
	name := a.r.PostFormValue("function")
	return subject{word: "TheFunction", name: name, page: functionPath(name)}
}

// digest returns a version that changes with the content of a message.
func digest(m proto.Message) string {
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m) // the balancer has sent it, so it is valid
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:12])
}

func limitsVersion(l *pb.FunctionLimits) string { return digest(l) }

func (a *action) aboutLimits() subject {
	name := a.r.PostFormValue("function")
	s := subject{word: "TheFunction", name: name, page: limitsPath(name), list: limitsPath(name), hasFields: true}
	s.version = func() (string, error) {
		resp, err := a.api.admin.GetFunctionLimits(a.r.Context(), &pb.GetFunctionLimitsRequest{Function: name})
		return limitsVersion(resp.GetLimits()), err
	}
	return s
}

// workerVersion changes when a worker begins to drain, and when it or a successor with its ID connects.
func workerVersion(connections []*pb.Worker) string {
	var all []string
	for _, w := range connections {
		all = append(all, fmt.Sprint(w.GetSessionId(), "-", w.GetDraining()))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (a *action) aboutWorker() subject {
	id := a.r.PostFormValue("worker")
	s := subject{word: "TheWorker", name: id, page: drainPath(id), list: "/console/workers"}
	s.version = func() (string, error) {
		connections, err := a.api.findWorker(id, true)
		return workerVersion(connections), err
	}
	return s
}

// scheduleVersion changes with what a schedule runs, and when. Schedule.version would also change with an application's
// put at each start, and begins again for a schedule that is deleted and put.
func scheduleVersion(s *pb.Schedule) string {
	defined := proto.CloneOf(s)
	defined.Version, defined.NextTimes, defined.LastRuns, defined.OptionalRunsLeft = 0, nil, nil, nil
	defined.WaitingRuns, defined.Failures, defined.Problem = 0, 0, ""
	return digest(defined)
}

func (a *action) aboutSchedule() subject {
	id := a.r.PostFormValue("id")
	s := subject{word: "TheSchedule", name: id, page: "/console/schedule?id=" + url.QueryEscape(id), list: "/console/schedules"}
	s.hasFields = a.r.PathValue("do") == "backfill"
	s.version = func() (string, error) {
		resp, err := a.api.schedules.GetSchedule(a.r.Context(), &pb.GetScheduleRequest{ScheduleId: id})
		if err != nil {
			return "", err
		}
		return scheduleVersion(resp.GetSchedule()), nil
	}
	return s
}
