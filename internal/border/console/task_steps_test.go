package console

import (
	"testing"
	"time"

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
