package dispatch

import (
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

func TestTask_SuspensionIsBeingWritten_WaitsForItsSignalNames(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		names := []string{"approve", "reject"}
		gate := w.store.Gate()
		time.AfterFunc(time.Second, func() { close(gate) })
		w.suspend(task.Suspend{Signals: names})

		r, err := w.d.Task(t.Context(), w.TaskID)
		if err != nil || !r.Waits().Has(task.WaitSignal) {
			t.Fatalf("the task is %+v, %v; want it suspended", r, err)
		}
		saves, err := w.d.StoredSaves(t.Context(), task.WaitNotes(r.ID), 0)
		if err != nil || !slices.Equal(saves.AwaitedSignals, names) {
			t.Errorf("the store has %+v, %v; want the signals %q", saves, err, names)
		}
	})
}
