package conformance

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

const (
	function = "exam.work"
	workerID = "w1"
	// distantMs is a time that no row reaches, in milliseconds.
	distantMs = 600_000
)

// Actions that most rows use. Their result is "ok".
var (
	quick    = script.Action{Do: "return", Value: "ok"}
	hang     = script.Action{Do: "hang", Value: "ok"}
	stubborn = script.Action{Do: "ignore_cancel", Value: "ok"}
)

// start starts the balancer and the driver's worker, by default with 8 slots.
func (x *scene) start(w script.Worker) {
	x.listen()
	w.Functions = append(w.Functions, function)
	w.Slots, w.DrainTimeoutMs = cmp.Or(w.Slots, 8), cmp.Or(w.DrainTimeoutMs, distantMs)
	x.driver.slots = w.Slots
	x.op(script.Op{Op: "start", ID: workerID, Connection: x.connection, Worker: w})
}

// worker starts a worker and accepts its registration.
func (x *scene) worker(w script.Worker) *session {
	x.start(w)
	return x.registration().accept()
}

func (x *scene) stop() {
	x.driver.mayExit = true
	x.op(script.Op{Op: "stop"})
}

// exitError waits for the worker's end and returns its error.
func (x *scene) exitError() string {
	x.until("the worker's exit", func() bool { return x.driver.exit != nil || x.driver.gone })
	x.check(x.driver.exit != nil, "the process ended without an exit event")
	return x.driver.exit.Error
}

// task returns a new assignment. Its token does not fit a float64 or an int64.
func (x *scene) task(a script.Action) *pb.AssignTask {
	payload, err := json.Marshal(a)
	x.ok(err)
	x.balancer.tokens++
	return &pb.AssignTask{
		TaskId: fmt.Sprint("task-", x.balancer.tokens), Attempt: 1, Token: math.MaxUint64 - x.balancer.tokens,
		Function: function, Payload: payload, TimeRemainingMs: distantMs,
	}
}

func (x *scene) tasks(n int, a script.Action) []*pb.AssignTask {
	tasks := make([]*pb.AssignTask, n)
	for i := range tasks {
		tasks[i] = x.task(a)
	}
	return tasks
}

func (x *scene) begun(t *pb.AssignTask) *script.Event {
	return event(x, "the begin of", x.driver.begun, t.TaskId)
}

func (x *scene) ended(t *pb.AssignTask) *script.Event {
	return event(x, "the end of", x.driver.ended, t.TaskId)
}

func (x *scene) release(t *pb.AssignTask) {
	x.begun(t)
	x.op(script.Op{Op: "release", Task: t.TaskId})
}

// session is a Work stream, and what the worker has sent on it.
type session struct {
	*stream[pb.WorkRequest, pb.WorkResponse]
	// ack is what accept sends; a row may change it before.
	ack      *pb.Ack
	accepted bool

	register     *pb.Register
	results      map[uint64]*pb.TaskResult
	progress     []*pb.Progress
	output       map[uint64][]*pb.OutputItem // by token
	saves        []*pb.Save                  // that the row has not taken yet
	runningSteps map[uint64]*pb.RunningStep  // the last report, by token
	heartbeats   int
	lastProbe    uint64 // of the heartbeats
	draining     bool
	lastFrame    time.Time
}

// registration waits for the worker's next stream and its first frame.
func (x *scene) registration() *session {
	s := &session{stream: next(x, "a Work stream", &x.balancer.workers), results: map[uint64]*pb.TaskResult{}, output: map[uint64][]*pb.OutputItem{}, ack: &pb.Ack{
		WorkerId: workerID, SessionId: "session", ServerId: "first", HeartbeatIntervalMs: distantMs, AcknowledgesResults: true,
		Journals: true, Features: x.balancer.features(),
		ReconnectWindowMs: 1000, ClaimWindowMs: 400, // short, so that the worker's backoff is
		Limits: &pb.WorkerLimits{MaxPayloadBytes: 3 << 20, MaxMessageBytes: 16 << 20, MaxFrameTasks: 256},
	}}
	s.runningSteps = map[uint64]*pb.RunningStep{}
	s.read(s.record)
	s.until("register", func() bool { return s.register != nil })
	equal(x, "worker_id", s.register.WorkerId, workerID)
	return s
}

// record stores a frame, and checks the rules that hold in every row.
func (s *session) record(f *pb.WorkRequest) {
	x, limits := s.x, s.ack.Limits
	s.lastFrame = time.Now()
	if s.register == nil {
		x.check(f.Register != nil && proto.Equal(f, &pb.WorkRequest{Register: f.Register}), "the first frame must have register and nothing else")
		s.register = f.Register
		return
	}
	x.check(s.accepted, "the worker sent a second frame before ack")
	x.check(f.Register == nil, "the worker registered twice on one stream")
	x.checkFrame(f, len(f.TaskResults), limits)
	s.recordOutput(f.GetOutput())
	for _, r := range f.TaskResults {
		x.check(s.results[r.Token] == nil, "%s was answered twice on one stream", r.TaskId)
		s.results[r.Token] = r
	}
	s.saves = append(s.saves, f.Saves...)
	s.progress = append(s.progress, f.Progress...)
	for _, step := range f.GetRunningSteps() {
		s.runningSteps[step.GetToken()] = step
	}
	s.draining = s.draining || f.Drain != nil
	if f.Heartbeat != nil {
		s.heartbeats++
		s.lastProbe = cmp.Or(f.Heartbeat.GetProbe(), s.lastProbe)
	}
}

// frameLimits are pb.WorkerLimits or pb.ClientLimits.
type frameLimits interface {
	GetMaxFrameTasks() int32
	GetMaxMessageBytes() int64
}

func (x *scene) checkFrame(f proto.Message, tasks int, l frameLimits) {
	size := int64(proto.Size(f))
	x.check(tasks <= int(l.GetMaxFrameTasks()), "a frame has %d tasks; max_frame_tasks is %d", tasks, l.GetMaxFrameTasks())
	x.check(size <= l.GetMaxMessageBytes(), "a frame has %d bytes; max_message_bytes is %d", size, l.GetMaxMessageBytes())
}

func (s *session) accept() *session { return s.acceptWith(&pb.WorkResponse{}) }

// acceptWith sends the ack as a part of f.
func (s *session) acceptWith(f *pb.WorkResponse) *session {
	f.Ack, s.accepted = s.ack, true
	s.send(f)
	return s
}

func (s *session) assign(tasks ...*pb.AssignTask) {
	for _, t := range tasks {
		s.x.driver.rehearses[t.GetTaskId()] = t.GetTakesSaves()
	}
	for frame := range slices.Chunk(tasks, 256) {
		s.send(&pb.WorkResponse{AssignTasks: frame})
	}
}

// do assigns a new task.
func (s *session) do(a script.Action) *pb.AssignTask {
	t := s.x.task(a)
	s.assign(t)
	return t
}

// running assigns a new task and waits until its handler has begun.
func (s *session) running(a script.Action) *pb.AssignTask {
	t := s.do(a)
	s.x.begun(t)
	return t
}

// probe runs one task. That proves that the worker works, and that it has handled all
// earlier frames.
func (s *session) probe() *pb.AssignTask {
	t := s.do(quick)
	s.succeeded(t)
	return t
}

func cancellation(t *pb.AssignTask, why reason.Reason) *pb.WorkResponse {
	return &pb.WorkResponse{CancelTasks: []*pb.CancelTask{{TaskId: t.TaskId, Token: t.Token, Reason: string(why)}}}
}

func (s *session) cancel(t *pb.AssignTask) { s.send(cancellation(t, reason.ClientGone)) }

func (s *session) acknowledge(tasks ...*pb.AssignTask) {
	f := &pb.WorkResponse{}
	for _, t := range tasks {
		f.AckedTokens = append(f.AckedTokens, t.Token)
	}
	s.send(f)
}

// result waits for the answer to an assignment.
func (s *session) result(t *pb.AssignTask) *pb.TaskResult {
	s.until("the result of "+t.TaskId, func() bool { return s.results[t.Token] != nil })
	r := s.results[t.Token]
	s.x.check(r.TaskId == t.TaskId && r.Attempt == t.Attempt, "the answer to attempt %d of %s is {%v}", t.Attempt, t.TaskId, r)
	return r
}

func (s *session) succeeded(tasks ...*pb.AssignTask) {
	for _, t := range tasks {
		r := s.result(t)
		s.x.check(r.Failure == nil && string(r.Result) == "ok", `want the result "ok", got {%v}`, r)
	}
}

// failed waits for a failure with one of the reasons.
func (s *session) failed(t *pb.AssignTask, reasons ...reason.Reason) *pb.Failure {
	r := s.result(t)
	s.x.check(slices.Contains(reasons, reason.Reason(r.Failure.GetReason())), "want a failure with a reason of %v, got {%v}", reasons, r)
	return r.Failure
}

// The ways in which a registration lists an assignment.
const (
	unclaimed       = "absent"
	claimedRunning  = "running"
	claimedFinished = "finished"
)

func (s *session) claim(t *pb.AssignTask) string {
	for _, c := range s.register.Running {
		if c.Token == t.Token && c.TaskId == t.TaskId && c.Attempt == t.Attempt {
			if c.Finished {
				return claimedFinished
			}
			return claimedRunning
		}
	}
	return unclaimed
}

func (s *session) wantClaim(t *pb.AssignTask, want string) {
	equal(s.x, t.TaskId+" in register.running", s.claim(t), want)
}
