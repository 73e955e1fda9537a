package console

import (
	"net/http/httptest"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestWaitWords_EachWait_HasItsWords(t *testing.T) {
	for _, name := range (^task.Waits(0)).Names() {
		if waitWords[name] == "" {
			t.Errorf("the wait %s has no words", name)
		}
	}
}

func TestTask_RunWithSignals_ShowsThemInBothLanguages(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.enqueue("", &pb.EnqueueTask{TaskId: "t", Function: "chat"})
	tasks := pb.NewTaskServiceClient(s.console.o.Connect(httptest.NewRequestWithContext(t.Context(), "GET", "/", nil), ""))
	signal := &pb.SendSignalRequest{TaskId: "t", Name: "ping", Value: []byte("hello")}
	if _, err := tasks.SendSignal(t.Context(), signal); err != nil {
		t.Fatal(err)
	}
	_, _, page := s.get("tasks/t")
	shows(t, page, "ping signal → hello", "not read", "Unread signals 1")
	_, _, page = s.post("language", "to", "es", "back", "/console/tasks/t")
	shows(t, page, "ping señal → hello", "Señales sin leer 1")
}

func TestTask_FailedInAStep_NamesItInBothLanguages(t *testing.T) {
	store, r := memory.New(), full("t", task.Failed)
	r.ForgetAt = time.Now().Add(time.Hour)
	storetest.Write(t, store, storetest.New(r))
	s := open(t, store, nil)
	_, _, page := s.get("tasks/t")
	shows(t, page, "KeyError · step charge", "OSError · step reserve")
	_, _, page = s.post("language", "to", "es", "back", "/console/tasks/t")
	shows(t, page, "KeyError · paso charge")
}
