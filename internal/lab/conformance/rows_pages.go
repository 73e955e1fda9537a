package conformance

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var pageRows = []Row{
	{
		"pages/assignment",
		"The handler gets the steps, children and signals of all pages of its assignment. " +
			"A page that is refused with `retry_after_ms` is asked for again.",
		may | announced, assignmentHasPages,
	},
	{
		"pages/not-after-break",
		"If the session ends while pages are missing, the task is given back, and its handler does not begin.",
		may | announced, sessionEndsBeforeLastPage,
	},
	{
		"pages/answer",
		"The answer to a wait is used only with all its pages.",
		may | announced, answerHasPages,
	},
	{
		"pages/omit-result",
		"A child can be started with `omit_result`.",
		may | announced, resultIsOmitted,
	},
}

var unread = script.Action{Do: "start", Name: "unread", OmitResult: true}

// page expects a save that only asks for a page, and answers it.
func (s *session) page(t *pb.AssignTask, page string, answer *pb.Saved) {
	save := s.save(t)
	want := &pb.Save{Token: t.GetToken(), Number: save.GetNumber(), Page: []byte(page)}
	s.x.check(proto.Equal(save, want), "want a save with only the page %q, got {%v}", page, save)
	s.answer(save, answer)
}

func assignmentHasPages(x *scene) {
	r := x.savingWorker().newRun(stepCall("a", "one"), stepCall("b", "two"))
	equal(x, "register.pages", r.s.register.GetPages(), true)
	r.returns("one,two")
	r.wantRan("a", "b")
	steps := r.saved.GetSteps()
	r.calls = append(r.calls, script.Action{Do: "call", Name: "c"}, receiveCall("d"))
	r.saved = &pb.AssignTask{Steps: steps[:1], NextPage: []byte("second")}
	s, t := r.s, r.assign()
	s.page(t, "second", &pb.Saved{Steps: steps[1:], NextPage: []byte("third")})
	busy := &pb.Error{Code: int32(codes.Unavailable), Reason: string(reason.StoreUnavailable), RetryAfterMs: 20}
	s.page(t, "third", &pb.Saved{Error: busy})
	s.page(t, "third", &pb.Saved{
		Inputs: finished("c"), Steps: []*pb.Step{{Name: "d", Received: true}},
		Signals: []*pb.Signal{{Name: "message", SignalId: "s1", Value: []byte("1"), TakenBy: "d"}},
	})
	s.returned(t, "one,two,out,1")
	x.wantSteps(t)
}

func sessionEndsBeforeLastPage(x *scene) {
	r := x.savingWorker().newRun(stepCall("a", "one"))
	r.saved = &pb.AssignTask{NextPage: []byte("second")}
	t := r.assign()
	r.s.save(t)
	x.cut()
	s := x.registration().acceptSaves()
	s.until("a save or the result", func() bool { return len(s.saves) > 0 || s.results[t.GetToken()] != nil })
	if len(s.saves) > 0 { // a worker may ask for the page again
		s.page(t, "second", &pb.Saved{})
	}
	s.neverBegan(t)
}

func answerHasPages(x *scene) {
	r := x.savingWorker().newRun(startA, script.Action{Do: "start", Name: "b"}, script.Action{Do: "wait_all"})
	s, t := r.s, r.assign()
	s.store(t)
	s.store(t)
	s.answer(s.save(t), &pb.Saved{Ready: true, Inputs: finished("a"), NextPage: []byte("rest")})
	s.page(t, "rest", &pb.Saved{Inputs: finished("b")})
	s.returned(t, "id-a,id-b,out+out")
}

func resultIsOmitted(x *scene) {
	r := x.savingWorker().newRun(unread, startA)
	r.returns("id-unread,id-a")
	equal(x, "omit_result", []bool{r.children[0].GetOmitResult(), r.children[1].GetOmitResult()}, []bool{true, false})
}
