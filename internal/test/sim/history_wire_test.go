package sim

import (
	"context"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

// A session is what a balancer has logged of one registration of a worker.
type session struct {
	span
	id       string
	balancer *life
	worker   string // the name of its process
	leaving  moment // from when it takes no tasks
}

// A delivery is the arrival of an assignment at a worker.
type delivery struct {
	at   moment
	from *life
	over *stream
	seed string // AssignTask.key_seed
}

// A stream is what a worker has read in one session. The history's mutex guards it.
type stream struct {
	opened     moment
	frames     []moment
	probesSent map[uint64]moment
	// answers has, by the index of a frame, when the probe was sent that it returns.
	answers map[int]moment
	ended   moment // or never
}

func newStream(opened moment) *stream {
	return &stream{opened: opened, ended: never, probesSent: map[uint64]moment{}, answers: map[int]moment{}}
}

func (s *stream) read(now moment, frame *pb.WorkResponse) {
	if sent, answers := s.probesSent[frame.GetHeartbeat().GetProbe()]; answers {
		s.answers[len(s.frames)] = sent
	}
	s.frames = append(s.frames, now)
}

// attemptKey names an attempt at a worker.
type attemptKey struct {
	task, worker string
	number       int
}

// lateSave is the number of the saves that a tap sends. No handler has so many.
const lateSave = 1 << 30

// A tap sits in a worker's stream. It records what arrives, lets aimed faults strike, and plays a handler
// that saves after its attempt has ended, which the SDK itself would hold back.
type tap struct {
	grpc.ClientStream
	w      *world
	worker *process
	life   *life
	stream *stream

	mu       sync.Mutex        // guards what follows
	balancer *balancer         // nil before the first frame
	served   *life             // of that balancer
	saving   map[uint64]string // the tasks of assignments that may save, by their tokens
	ended    []uint64          // the tokens for which a late save is yet to be sent
}

// tapStreams returns the interceptor for the streams of one life of a worker.
func (w *world) tapStreams(worker *process, l *life) grpc.StreamClientInterceptor {
	return func(
		ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		s, err := open(ctx, desc, cc, method, o...)
		t := &tap{ClientStream: s, w: w, worker: worker, life: l, saving: map[uint64]string{}}
		w.history.locked(func() { t.stream = newStream(w.history.now()) })
		return t, err
	}
}

func (t *tap) RecvMsg(m any) error {
	err := t.ClientStream.RecvMsg(m)
	frame, is := m.(*pb.WorkResponse)
	if !is || t.life.isDead() {
		return err
	}
	h := t.w.history
	if err != nil {
		h.locked(func() { t.stream.ended = h.now() })
		return err
	}
	h.locked(func() { t.stream.read(h.now(), frame) })
	b := t.receive(frame)
	switch {
	case len(frame.GetCancelTasks()) > 0:
		t.w.aims.pass(cancelArrived, b, t.worker)
	case len(frame.GetSaved()) > 0:
		t.w.aims.pass(saveAcknowledged, b, t.worker)
	case len(frame.GetOutputAcks()) > 0:
		t.w.aims.pass(outputAcknowledged, b, t.worker)
	case len(frame.GetAssignTasks()) > 0:
		t.w.aims.pass(assignmentArrived, b, t.worker)
	case len(frame.GetAckedTokens()) > 0:
		t.w.aims.pass(resultAcknowledged, b, t.worker)
	}
	return nil
}

// receive records a frame, and returns the balancer that has sent it.
func (t *tap) receive(frame *pb.WorkResponse) *balancer {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.balancer == nil {
		p, _ := peer.FromContext(t.Context())
		t.balancer = t.w.balancers[slices.IndexFunc(t.w.balancers, func(b *balancer) bool { return b.address == p.Addr.String() })]
		t.served = t.balancer.life.Load()
	}
	for _, a := range frame.GetAssignTasks() {
		t.w.history.delivered(a, t.worker.name, delivery{from: t.served, over: t.stream})
		if a.GetTakesSaves() && t.w.plan.has(lateSaves) {
			t.saving[a.GetToken()] = a.GetTaskId()
		}
	}
	for _, c := range frame.GetCancelTasks() {
		// A peer applies the limits of time by itself. Their attempt ends when the owner learns of that.
		// That of an exclusive function ends with its handler.
		byTime := c.GetReason() == task.CancelAttemptTimeout || c.GetReason() == task.CancelDeadline
		if !byTime || !t.w.plan.Link && !t.w.plan.Exclusive {
			t.endAssignment(c.GetToken())
		}
	}
	for _, token := range frame.GetAckedTokens() {
		t.endAssignment(token)
	}
	for _, s := range frame.GetSaved() {
		t.w.history.noteRefusals(s)
		if s.GetNumber() == lateSave {
			t.w.history.answeredLate(t.saving[s.GetToken()], s)
		}
	}
	return t.balancer
}

// endAssignment notes that the balancer has said that an assignment is over. The caller holds t.mu.
func (t *tap) endAssignment(token uint64) {
	if t.saving[token] != "" {
		t.ended = append(t.ended, token)
	}
}

func (t *tap) SendMsg(m any) error {
	frame, is := m.(*pb.WorkRequest)
	if !is {
		return t.ClientStream.SendMsg(m)
	}
	if probe := frame.GetHeartbeat().GetProbe(); probe != 0 {
		t.w.history.locked(func() { t.stream.probesSent[probe] = t.w.history.now() })
	}
	t.mu.Lock()
	b, ended := t.balancer, t.ended
	t.ended = nil
	t.mu.Unlock()
	for _, token := range ended {
		save := &pb.Save{Token: token, Number: lateSave, Steps: []*pb.Step{{Name: "late"}}}
		_ = t.ClientStream.SendMsg(&pb.WorkRequest{Saves: []*pb.Save{save}}) // the next call meets any error again
	}
	err := t.ClientStream.SendMsg(m)
	switch {
	case err != nil || b == nil || t.life.isDead():
	case len(frame.GetSaves()) > 0:
		t.w.aims.pass(saveOnItsWay, b, t.worker)
	case len(frame.GetOutput()) > 0:
		t.w.aims.pass(outputOnItsWay, b, t.worker)
	case len(frame.GetTaskResults()) > 0:
		t.w.aims.pass(resultOnItsWay, b, t.worker)
	}
	return err
}

// delivered records an assignment, and the digests of the children in it.
func (h *history) delivered(a *pb.AssignTask, worker string, d delivery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	d.at, d.seed = h.now(), string(a.GetKeySeed())
	key := attemptKey{a.GetTaskId(), worker, int(a.GetAttempt())}
	h.deliveries[key], h.tokens[a.GetToken()] = d, key
	if s := h.byID[strings.TrimSpace(string(a.GetPayload()))]; s != nil && s.stream != nil { // the balancer has chosen its ID
		h.byID[a.GetTaskId()] = s
	}
	s := h.byID[a.GetTaskId()]
	for _, in := range a.GetInputs() {
		isAnchor := a.GetJournalOutdated() && in.GetTaskId() == "" && in.GetDigest() == 0 // see task.Anchors
		if s != nil && in.GetName() != "" && !isAnchor {
			s.digests = append(s.digests, childDigest{in.GetName(), in.GetDigest()})
		}
	}
}

// A childDigest is what an assignment has said about the content of a child.
type childDigest struct {
	name   string
	digest uint64
}

// answeredLate records the answer to a save of an attempt that had ended.
func (h *history) answeredLate(id string, answer *pb.Saved) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s := h.byID[id]; s != nil {
		s.lateSaves = append(s.lateSaves, answer.GetError().GetReason())
	}
}

// noteSession records a line of a balancer's log about a worker. The caller holds h.mu.
func (h *history) noteSession(balancer *life, message, sessionID, workerID string) {
	if strings.HasSuffix(workerID, relayWorker) { // it takes no task of a story
		return
	}
	if message == "worker registered" {
		h.sessions = append(h.sessions, &session{span{h.now(), never}, sessionID, balancer, processOf(workerID), never})
		return
	}
	for _, s := range h.sessions {
		switch {
		case s.balancer != balancer || s.to != never:
		case message == "worker left" && s.id == sessionID:
			s.to = h.now()
		case (message == "worker is leaving" || message == "worker is asked to leave") && s.worker == processOf(workerID):
			s.leaving = min(s.leaving, h.now())
		}
	}
}

// firstDelivery returns when a worker first got a task, or never.
func (h *history) firstDelivery(id string) moment {
	first := never
	for key, d := range h.deliveries {
		if s := h.byID[key.task]; key.task == id || s != nil && s.id == id {
			first = min(first, d.at)
		}
	}
	return first
}

// countCopies is the interceptor of clients. It records how often the SDK sends each task.
func (w *world) countCopies(
	ctx context.Context, method string, req, resp any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker,
	o ...grpc.CallOption,
) error {
	enqueue, _ := req.(*pb.EnqueueRequest)
	count := func(t *pb.EnqueueTask, copies int) {
		w.history.locked(func() {
			for _, s := range w.history.storiesOf(t.GetTaskId()) {
				s.copies += copies
			}
		})
	}
	for _, t := range enqueue.GetTasks() {
		count(t, 1)
	}
	err := invoke(ctx, method, req, resp, cc, o...)
	answer, _ := resp.(*pb.EnqueueResponse)
	for i, result := range answer.GetResults() {
		if result.GetSendApart() { // this copy has had no effect
			count(enqueue.GetTasks()[i], -1)
		}
	}
	return err
}
