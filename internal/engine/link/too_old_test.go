package link

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/feature"
)

func TestLink_PeerIsOlderThanTheFloor_ExchangesNoTasksUntilItIsUpgraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		var log testkit.Output
		a := start(t, n, "a", dispatch.Options{}, Options{Log: log.Logger(slog.LevelError)})
		old := &Link{transport: n.join("queue-old")}
		var answers, tasks atomic.Int32
		var conversation atomic.Uint64
		n.watch(func(from, _ string, m *linkpb.Message) {
			if from != "queue-a" {
				return
			}
			answers.Add(int32(btoi(m.Running != nil)))
			tasks.Add(int32(len(m.GetAssign().GetTasks())))
			if m.Hello != nil {
				conversation.Store(m.Hello.Conversation)
			}
		})
		offers := []*linkpb.Offer{{Id: 1, Functions: []string{"f"}, Free: 1}}
		converse := func(number uint64, features []string) {
			old.send("queue-a", &linkpb.Message{Hello: &linkpb.Hello{Conversation: number, Features: features}})
			old.send("queue-a", &linkpb.Message{Report: &linkpb.Report{Name: "old", Offers: offers}})
			old.send("queue-a", &linkpb.Message{Hello: &linkpb.Hello{Conversation: number, Features: features}})
			time.Sleep(reportInterval / 4)
			old.send("queue-a", &linkpb.Message{Running: &linkpb.Running{Conversation: conversation.Load(), Offers: offers}})
			time.Sleep(reportInterval / 4)
			a.submit(t, newClient(), number, newTask("f"))
			time.Sleep(reportInterval)
		}

		beforeLast := append(feature.Announced(feature.Number-2), "unique")
		converse(1, beforeLast)
		converse(2, beforeLast)
		if answers.Load() != 0 || tasks.Load() != 0 {
			t.Errorf("the old peer got %d answers and %d tasks", answers.Load(), tasks.Load())
		}
		if got := strings.Count(log.String(), "is too old"); got != 1 {
			t.Errorf("the log names the cause %d times:\n%s", got, log.String())
		}

		converse(3, feature.Announced(feature.Number-1))
		if answers.Load() != 1 || tasks.Load() != 1 {
			t.Errorf("the upgraded peer got %d answers and %d tasks", answers.Load(), tasks.Load())
		}
	})
}
