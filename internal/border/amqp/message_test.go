package amqp

import (
	"maps"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/core/task"
)

func TestTaskID_AnyMessageID_IsValid(t *testing.T) {
	if got := taskID("order-17"); got != "order-17" {
		t.Errorf("a valid ID became %q", got)
	}
	seen := map[string]string{}
	for _, id := range []string{"a b", "a/b", "ä", "\xff", strings.Repeat("x", 129), strings.Repeat("x", 130)} {
		got := taskID(id)
		if err := task.CheckID(got); err != nil {
			t.Errorf("%q: %v", id, err)
		}
		if other := seen[got]; other != "" || got != taskID(id) {
			t.Errorf("%q became %q, as did %q", id, got, other)
		}
		seen[got] = id
	}
}

// A message that was delivered again, or sent again for another reply queue, is the same
// task.
func TestTaskOf_DeliveredAgain_IsSameTask(t *testing.T) {
	first := amqp.Delivery{MessageId: "m", ReplyTo: "a", CorrelationId: "1", ContentType: "text/plain", Headers: amqp.Table{"team": "web", "count": int32(3)}}
	again := first
	again.ReplyTo, again.CorrelationId, again.Redelivered = "b", "2", true
	again.Headers = amqp.Table{"team": "web", "x-delivery-count": int64(1), "x-first-death-queue": "orders"}
	want := map[string]string{"team": "web", "content-type": "text/plain"}
	for _, d := range []amqp.Delivery{first, again} {
		if got := taskOf(&d, "f"); !maps.Equal(got.Metadata, want) || got.ID != "m" {
			t.Errorf("got %+v, want the metadata %v", got, want)
		}
	}
}

func TestLedger_OutOfOrder_AcknowledgesEachDeliveryOnce(t *testing.T) {
	l := ledger{done: map[uint64]bool{}}
	for _, step := range []struct {
		settled []settlement
		upTo    uint64
		single  []uint64
	}{
		{[]settlement{{tag: 1}, {tag: 2}}, 2, nil},
		{[]settlement{{tag: 4}, {tag: 6}}, 0, []uint64{4, 6}},
		{[]settlement{{tag: 3}}, 3, nil},
		{[]settlement{{tag: 5, reject: true}}, 0, nil},
		{[]settlement{{tag: 8}, {tag: 7, reject: true}, {tag: 10}}, 8, []uint64{10}},
		{[]settlement{{tag: 9}}, 9, nil},
	} {
		upTo, single := l.settle(step.settled)
		if upTo != step.upTo || !slices.Equal(single, step.single) {
			t.Errorf("%v: got %d and %v, want %d and %v", step.settled, upTo, single, step.upTo, step.single)
		}
	}
	if len(l.done) != 0 {
		t.Errorf("the ledger still holds %v", l.done)
	}
}
