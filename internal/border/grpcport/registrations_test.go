package grpcport

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

func TestRegister_SameRun_OnlyALaterAttemptReplaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serve(t, dispatch.Options{}, api.Options{})
		attempt := func(run string, n uint64) *pb.Register {
			return &pb.Register{WorkerId: "w1", Slots: 1, Functions: []string{"f"}, RunId: run, Attempt: n}
		}
		current := h.register(attempt("a", 2))
		for want, r := range map[refused]*pb.Register{
			{codes.Aborted, "REGISTRATION_STALE", "", false}:   attempt("a", 1),
			{codes.InvalidArgument, "RUN_ID", "run_id", false}: attempt(strings.Repeat("a", maxRunID+1), 3),
		} {
			w := h.openWork()
			w.Send(&pb.WorkRequest{Register: r})
			wants(t, w.End(), want)
		}
		got := submitting(h, &pb.SubmitRequest{Function: "f"})
		current.Answer(current.Task(), "done")
		<-got
		for _, r := range []*pb.Register{attempt("a", 3), attempt("b", 1)} {
			next := h.register(r)
			wants(t, current.End(), refused{codes.Aborted, "SESSION_REPLACED", "", false})
			current = next
		}
	})
}

// A worker without a run ID has abandoned two registrations. The balancer reads them around the
// current one, and the ends of their streams only later.
func TestRegister_AbandonedStreams_ReplaceNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rs registrations
		attached := make(chan *lastingSession, 4)
		admit := func(ctx context.Context) (dispatch.Session, error) {
			return rs.admit(ctx, &pb.Register{WorkerId: "w1"}, func() (dispatch.Session, error) {
				s := &lastingSession{ended: make(chan struct{})}
				attached <- s
				return s, nil
			})
		}
		abandoned, abandon := context.WithCancel(t.Context())
		first, _ := admit(abandoned)
		current, late := make(chan dispatch.Session), make(chan error)
		go func() { s, _ := admit(t.Context()); current <- s }()
		time.Sleep(replaceStep / 2)
		first.Detach(dispatch.ErrBroken)
		session := <-current
		go func() { _, err := admit(abandoned); late <- err }()
		time.Sleep(2 * replaceStep)
		abandon()
		if err := <-late; status.Code(err) != codes.Canceled {
			t.Errorf("the late registration: %v", err)
		}
		session.Detach(dispatch.ErrLeft)
		if _, err := admit(abandoned); err == nil || len(attached) != 2 || len(rs.open) != 0 {
			t.Errorf("%v; %d sessions were attached, and %d are remembered", err, len(attached), len(rs.open))
		}
	})
}

// lastingSession ends only by Detach.
type lastingSession struct {
	dispatch.Session
	ended chan struct{}
}

func (s *lastingSession) WorkerID() string       { return "w1" }
func (s *lastingSession) Ended() <-chan struct{} { return s.ended }
func (s *lastingSession) Detach(error)           { close(s.ended) }

func TestSubmitStream_EmptyFrame_IsAnswered(t *testing.T) {
	c := serve(t, dispatch.Options{}, api.Options{}).client()
	c.send(&pb.SubmitStreamRequest{})
	if f, err := c.stream.Recv(); err != nil || len(f.Outcomes) > 0 || !c.limits.AnswersHeartbeats {
		t.Errorf("%v, %v; limits: %v", f, err, c.limits)
	}
}
