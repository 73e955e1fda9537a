package conformance

import (
	"fmt"
	"strings"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

const maxItem = 16 << 10

// flood emits 640 KiB, which is more than a worker may hold.
var flood = script.Action{Do: "emit", N: 40, Size: maxItem, Value: "ok"}

var outputRows = []Row{
	{"output/before-result", "Data and log lines are numbered from 1 and come before the result, which names the last number and waits for no acknowledgement.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.streaming(script.Action{Do: "emit", N: 100, Message: "señal ✓", Value: "ok"})
		s.succeeded(t)
		items := s.output[t.GetToken()]
		equal(x, "the number of items", len(items), 101)
		x.wantData(items[:100], 1)
		x.check(strings.Contains(items[100].GetLog(), "señal ✓"), "want the log line, got {%v}", items[100])
		equal(x, "output_items", s.result(t).GetOutputItems(), 101)
	}},
	{"output/progress-is-an-item", "Progress is sent as an item too.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.streaming(script.Action{Do: "progress", N: 40, Message: "resizing", Value: "ok"})
		got := s.items(t, 1)[0].GetProgress()
		x.check(got.GetPercent() == 40 && got.GetMessage() == "resizing", "got the progress {%v}", got)
		equal(x, "the percentage in progress", next(x, "progress", &s.progress).GetPercent(), 40)
		x.release(t)
		equal(x, "output_items", s.result(t).GetOutputItems(), 1)
	}},
	{"output/resent-after-cut", "After each cut, the items that are not acknowledged are sent again, before the result.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.streaming(script.Action{Do: "emit", N: 5, Hang: true, Value: "ok"})
		s.items(t, 5)
		s.acknowledgeOutput(t, 2)
		s.probe()
		x.cut()
		s = x.registration().accept()
		x.wantData(s.items(t, 3), 3)
		x.release(t)
		s.succeeded(t)
		x.cut()
		s = x.registration().accept()
		equal(x, "output_items", s.result(t).GetOutputItems(), 5)
		equal(x, "the items before the result", len(s.output[t.GetToken()]), 3)
		x.wantData(s.output[t.GetToken()], 3)
	}},
	{"output/blocks-at-limit", "With 256 KiB unacknowledged, emit blocks until items are acknowledged. Other tasks go on.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.streaming(flood)
		for acked := 0; acked+16 < flood.N; {
			s.items(t, acked+15)
			s.probe()
			x.observe()
			sent, emitted := len(s.output[t.GetToken()]), x.driver.emitted[t.GetTaskId()]
			x.check(max(sent, emitted) <= acked+16, "with %d items acknowledged, %d were emitted and %d sent", acked, emitted, sent)
			acked += 15
			s.acknowledgeOutput(t, acked)
		}
		s.succeeded(t)
		equal(x, "the number of items", len(s.output[t.GetToken()]), flood.N)
		x.wantData(s.output[t.GetToken()], 1)
	}},
	{"output/blocked-emit-is-cancelled", "Cancellation ends an emit that blocks.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.streaming(flood)
		s.items(t, 15)
		x.observe()
		s.cancel(t)
		s.failed(t, reason.Cancelled)
	}},
	{"output/too-large", "Emit refuses data above 16 KiB.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.streaming(script.Action{Do: "emit", N: 1, Size: maxItem + 1, Value: "ok"})
		x.check(s.result(t).GetFailure() != nil, "the task succeeded")
		for _, item := range s.output[t.GetToken()] { // the SDK may log the error to the task
			x.check(item.GetData() == nil, "the worker sent %d bytes of data", len(item.GetData()))
		}
	}},
	{"output/not-taken", "Without `takes_output`, nothing is sent and emit never blocks.", must, func(x *scene) {
		s := x.worker(script.Worker{})
		t := s.do(script.Action{Do: "emit", N: 64, Size: maxItem, Message: "line", Value: "ok"})
		reports := s.do(script.Action{Do: "progress", N: 40, Value: "ok"})
		x.release(reports)
		s.succeeded(t, reports)
		equal(x, "tasks with output", len(s.output), 0)
		equal(x, "output_items", s.result(t).GetOutputItems(), 0)
	}},
}

// recordOutput stores the output of a frame, and checks the rules that hold in every row.
func (s *session) recordOutput(all []*pb.Output) {
	for _, o := range all {
		s.x.check(s.results[o.GetToken()] == nil, "output came after the result")
		items := s.output[o.GetToken()]
		for _, item := range o.GetItems() {
			if n := len(items); n > 0 {
				equal(s.x, "the number of the next item", item.GetNumber(), items[n-1].GetNumber()+1)
			}
			items = append(items, item)
		}
		s.output[o.GetToken()] = items
	}
}

// streaming assigns a new task that takes output.
func (s *session) streaming(a script.Action) *pb.AssignTask {
	t := s.x.task(a)
	t.TakesOutput = true
	s.assign(t)
	return t
}

// items waits until at least n items of a task have come on this stream, and returns all.
func (s *session) items(t *pb.AssignTask, n int) []*pb.OutputItem {
	s.until(fmt.Sprint(n, " items of ", t.GetTaskId()), func() bool { return len(s.output[t.GetToken()]) >= n })
	return s.output[t.GetToken()]
}

func (s *session) acknowledgeOutput(t *pb.AssignTask, number int) {
	s.send(&pb.WorkResponse{OutputAcks: []*pb.OutputAck{{Token: t.GetToken(), Number: uint64(number)}}})
}

// wantData checks the items of the action emit, from this number on.
func (x *scene) wantData(items []*pb.OutputItem, first int) {
	for i, item := range items {
		equal(x, "the item's number", item.GetNumber(), uint64(first+i))
		equal(x, "the item's data", strings.TrimRight(string(item.GetData()), "."), fmt.Sprint(first+i))
	}
}
