package conformance

import (
	"encoding/json"
	"strings"

	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

// crashReasons are the reasons for a crash. A language that has only exceptions can't
// distinguish a crash from an error.
var crashReasons = []reason.Reason{reason.Panic, reason.HandlerError}

var handlerRows = []Row{
	{"slots/never-exceeded", "As many handlers run at once as there are slots, and no more.", must, func(x *scene) {
		s := x.worker(script.Worker{Slots: 3, Prefetch: 5})
		tasks := x.tasks(8, hang)
		s.assign(tasks...)
		x.until("three handlers", func() bool { return len(x.driver.begun) == 3 })
		x.observe()
		for _, t := range tasks {
			x.release(t)
		}
		s.succeeded(tasks...)
	}},
	{"slots/prefetch-order", "Prefetched tasks begin in the order of their assignment.", must, func(x *scene) {
		s := x.worker(script.Worker{Slots: 1, Prefetch: 20})
		first, tasks := s.running(hang), x.tasks(20, quick)
		s.assign(tasks[:10]...)
		s.assign(tasks[10:]...)
		x.release(first)
		for i, t := range tasks {
			x.begun(t)
			equal(x, "the next task", x.driver.order[i+1], t.TaskId)
		}
	}},
	{"handler/metadata-through", "A handler gets the task's id, attempt and metadata.", must, func(x *scene) {
		s, t := x.worker(script.Worker{}), x.task(script.Action{Do: "echo_metadata"})
		t.Attempt, t.Metadata = 7, map[string]string{"Tenant": "señal ✓", "empty": ""}
		s.assign(t)
		var got map[string]string
		x.ok(json.Unmarshal(s.result(t).Result, &got))
		equal(x, "the metadata", got, t.Metadata)
		equal(x, "the attempt", x.begun(t).Attempt, 7)
	}},
	{"handler/fail-and-retry", "A handler can fail with a reason of its own, or ask for a retry after a time.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		f := s.failed(s.do(script.Action{Do: "fail", Reason: "SOLD_OUT", Message: "none left"}), "SOLD_OUT")
		x.check(!f.Retry && strings.Contains(f.Message, "none left"), "want the message and no retry, got {%v}", f)
		f = s.result(s.do(script.Action{Do: "retry", AfterMs: 1500, Message: "busy"})).Failure
		x.check(f.GetRetry() && f.RetryAfterMs == 1500, "want a retry after 1500 ms, got {%v}", f)
	}},
	{"handler/panic-is-a-failure", "A crash fails only its task, with PANIC or HANDLER_ERROR, and frees the slot.", must, func(x *scene) {
		s := x.worker(script.Worker{Slots: 1})
		f := s.failed(s.do(script.Action{Do: "panic", Message: "boom"}), crashReasons...)
		x.check(!f.Retry && strings.Contains(f.Message, "boom"), "want the message and no retry, got {%v}", f)
		s.probe()
	}},
	{"handler/stack", "A crash or an error has a stack of at most 8 KiB, with the chain of causes.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		for _, a := range []script.Action{
			{Do: "panic", Message: "boom"}, {Do: "caused", Message: "the outer error", Value: "the inner error"}, {Do: "panic", Message: strings.Repeat("✓", 30_000)},
		} {
			stack := s.failed(s.do(a), crashReasons...).GetStack()
			x.check(len(stack) <= 8<<10, "the stack has %d bytes", len(stack))
			x.check(strings.Contains(stack, a.Message[:min(len(a.Message), 30)]) && strings.Contains(stack, a.Value), "the stack lacks a text of the error: %q", stack)
		}
	}},
	{"handler/key-and-priority", "A handler gets the task's key and priority.", must, func(x *scene) {
		s, t := x.worker(script.Worker{}), x.task(script.Action{Do: "echo_task"})
		t.Key, t.Priority = "tenant-7", 2
		s.assign(t)
		equal(x, "key and priority", string(s.result(t).GetResult()), "tenant-7/2")
	}},
	{"handler/error-text-not-utf8", "An error text that is not UTF-8, or is larger than a frame, does not break the stream.", must, func(x *scene) {
		x.start(script.Worker{})
		s := x.registration()
		s.ack.Limits.MaxPayloadBytes, s.ack.Limits.MaxMessageBytes = 1000, 70_000
		s.accept().failed(s.do(script.Action{Do: "bad_text"}), crashReasons...)
		s.failed(s.do(script.Action{Do: "fail", Reason: "LONG", Message: strings.Repeat("✓", 30_000)}), "LONG")
		s.probe()
	}},
	{"handler/unknown-function", "A task for a function that the worker lacks fails with UNKNOWN_FUNCTION.", must, func(x *scene) {
		s, t := x.worker(script.Worker{Slots: 1}), x.task(quick)
		t.Function = "constructor" // which every JavaScript object has
		s.assign(t)
		s.failed(t, reason.UnknownFunction)
		s.probe()
	}},
	{"handler/progress", "Progress reaches the balancer while the handler runs.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.do(script.Action{Do: "progress", N: 40, Message: "resizing", Value: "ok"})
		got, want := next(x, "progress", &s.progress), &pb.Progress{Token: t.Token, Percent: 40, Message: "resizing"}
		x.check(proto.Equal(got, want), "got the progress {%v}, want {%v}", got, want)
		x.release(t)
		s.succeeded(t)
	}},
	{"result/too-large", "A result at the balancer's limit is sent, also above 4 MiB; one more byte is RESULT_TOO_LARGE.", must, func(x *scene) {
		const limit = 5 << 20
		x.start(script.Worker{})
		s := x.registration()
		s.ack.Limits.MaxPayloadBytes = limit
		s.accept().failed(s.do(script.Action{Do: "big", N: limit + 1}), reason.ResultTooLarge)
		equal(x, "bytes in the result", len(s.result(s.do(script.Action{Do: "big", N: limit})).Result), limit)
	}},
	{"result/frame-limits", "Frames of results respect `max_frame_tasks` and `max_message_bytes`.", must, func(x *scene) {
		s := x.worker(script.Worker{Slots: 64})
		tasks := append(x.tasks(40, quick), x.tasks(20, script.Action{Do: "big", N: 60_000})...)
		s.assign(tasks...)
		s.until("all results", func() bool { return len(s.results) == len(tasks) })
		x.cut() // on the next stream, all results are ready at once
		s = x.registration()
		s.ack.Limits = &pb.WorkerLimits{MaxFrameTasks: 8, MaxPayloadBytes: 64 << 10, MaxMessageBytes: 128 << 10}
		s.accept()
		for _, t := range tasks {
			x.check(s.result(t).Failure == nil, "%s failed", t.TaskId)
		}
	}},
	{"result/kept-until-acked", "A result is sent again after every cut until it is acknowledged. Meanwhile it takes no slot.", must, func(x *scene) {
		s := x.worker(script.Worker{Slots: 1})
		first, second := s.probe(), s.probe()
		for range 2 {
			x.cut()
			x.registration().accept().succeeded(first, second)
		}
	}},
	{"result/resent-after-cut", "A result that is ready while there is no session is sent after the next `ack`.", must, func(x *scene) {
		t := x.worker(script.Worker{}).running(hang)
		x.cut()
		s := x.registration()
		x.release(t)
		x.ended(t)
		x.observe()
		s.accept().succeeded(t)
	}},
	{"result/not-resent-after-ack", "An acknowledged result is forgotten, also if the frame with `ack` acknowledges it.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		early := s.probe()
		s.acknowledge(early)
		late := s.probe()
		x.cut()
		s = x.registration()
		s.wantClaim(early, unclaimed)
		s.acceptWith(&pb.WorkResponse{AckedTokens: []uint64{late.Token}}).probe()
		equal(x, "results on the second stream", len(s.results), 1)
	}},
}
