package conformance

import (
	"context"
	"strings"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var signalRows = []Row{
	{
		"signals/receive",
		"A receive takes an early signal without a wait, and otherwise waits for one. A saved receive is not sent again.",
		may | announced, signalsAreReceived,
	},
	{
		"signals/timeout",
		"A receive asks for its sleep only if it finds nothing. After the timeout it saves its name, and that stays.",
		may | announced, receiveTimesOut,
	},
	{
		"signals/wrong-type",
		"A value of the wrong type is an error that names the signal. The handler can go on with the next one. " +
			"If it escapes, the reason is STEP_VALUE_INVALID.",
		may | announced, wrongValueIsAnError,
	},
	{
		"signals/close-inbox",
		"Closing the inbox returns the unread signals, also in a later pass.",
		may | announced, inboxIsClosed,
	},
	{
		"signals/send",
		"A client makes an id for a signal, and repeats a call whose answer was lost with the same id. " +
			"A refusal is an error.",
		may | announced, signalIsSent,
	},
}

func receiveCall(name string) script.Action {
	return script.Action{Do: "receive", Name: name, Signal: "message"}
}

func signalsAreReceived(x *scene) {
	r := x.savingWorker().newRun(receiveCall("first"), receiveCall("second"), receiveCall("third"))
	equal(x, "register.pages", r.s.register.GetPages(), true)
	r.signal("other", "s0", "0")
	r.signal("message", "s1", "1")
	r.waits("signal message")
	r.signal("message", "s2", "2")
	r.signal("message", "s3", "3")
	r.returns("1,2,3")
	r.returns("1,2,3")
	equal(x, "the number of unread signals", len(r.inbox), 1)
}

func receiveTimesOut(x *scene) {
	timed := func(name string) script.Action {
		call := timedWait("receive", name)
		call.Signal = "message"
		return call
	}
	r := x.savingWorker().newRun(timed("early"), timed("late"), timed("none"), nap)
	r.signal("message", "s1", "1")
	r.waits("signal message", "sleep late~timeout")
	equal(x, "the sleeps", r.sleeps, map[string]int64{"late~timeout": hourMs})
	r.signal("message", "s2", "2")
	r.wake("late~timeout")
	r.waits("signal message", "sleep none~timeout")
	r.wake("none~timeout")
	r.waits("sleep nap")
	r.signal("message", "s3", "3")
	r.wake("nap")
	r.returns("1,2,timeout,-")
	r.calls[2].Catch = false
	equal(x, "the failure's step", r.fails(reason.WaitTimeout).GetStep(), "none")
}

func wrongValueIsAnError(x *scene) {
	first := receiveCall("first")
	first.Catch = true
	r := x.savingWorker().newRun(first, receiveCall("second"), receiveCall("third"))
	r.signal("message", "s1", `{"not":"a number"}`)
	r.signal("message", "s2", "2")
	r.waits("signal message")
	r.signal("message", "s3", "3")
	r.returns("invalid,2,3")
	r.calls[0].Catch = false
	f := r.fails(reason.StepValueInvalid)
	named := strings.Contains(f.GetMessage(), "message") && f.GetStep() == "first"
	x.check(named && !f.GetRetry(), "want the names of the signal and the receive, and no retry, got {%v}", f)
}

func inboxIsClosed(x *scene) {
	r := x.savingWorker().newRun(receiveCall("first"), script.Action{Do: "close_inbox", Name: "end"})
	r.signal("message", "s1", "1")
	r.signal("other", "s2", "2")
	r.signal("message", "s3", "3")
	for range 2 {
		r.returns("1,other/s2=2+message/s3=3")
	}
}

func signalIsSent(x *scene) {
	x.connect()
	c := x.call("send", "a", script.Call{Signal: "message"})
	first := next(x, "SendSignal", &x.balancer.signals).request
	got := []string{first.GetTaskId(), first.GetName(), string(first.GetValue()) + first.GetText()}
	equal(x, "the task, name and value", got, []string{"a", "message", c.Payload})
	x.check(first.GetSignalId() != "", "want a signal_id, got {%v}", first)
	x.cut()
	again := next(x, "a second SendSignal", &x.balancer.signals)
	equal(x, "the signal_id of the repeat", again.request.GetSignalId(), first.GetSignalId())
	again.send(&pb.SendSignalResponse{SignalId: first.GetSignalId(), Existed: true})
	x.done(c, "")

	c = x.call("send", "a", script.Call{Signal: "message", SignalID: "mine"})
	other := next(x, "a third SendSignal", &x.balancer.signals)
	equal(x, "the caller's signal_id", other.request.GetSignalId(), "mine")
	other.end(x.refusal(codes.FailedPrecondition, reason.InboxClosed))
	x.refused(c, codes.FailedPrecondition, reason.InboxClosed)
}

func (s services) SendSignal(ctx context.Context, q *pb.SendSignalRequest) (*pb.SendSignalResponse, error) {
	return serveUnary(ctx, s.x, &s.x.balancer.signals, q)
}
