package inprocess

import (
	"testing"
	"time"

	"reparto/internal/border/textport"
	"reparto/internal/engine/dispatch"
)

// BenchmarkText measures one text client and one text worker that exchange one task at a
// time, all in one process. The two peers allocate no memory.
func BenchmarkText(b *testing.B) {
	h := open(b, dispatch.Options{}, textport.Options{})
	w, c := h.worker("w1"), h.client()
	_ = w.SetDeadline(time.Time{})
	_ = c.SetDeadline(time.Time{})
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		for {
			line, err := w.in.ReadSlice('\n')
			if err != nil {
				return
			}
			copy(line, "TASK_RESULT") // has the same length as ASSIGN_TASK
			if _, err := w.Write(line); err != nil {
				return
			}
		}
	}()
	task := []byte("TASK|task_0123abcd|1,2,3\n")
	b.ReportAllocs()
	for b.Loop() {
		if _, err := c.Write(task); err != nil {
			b.Fatal(err)
		}
		if line, err := c.in.ReadSlice('\n'); err != nil || string(line) != "RESULT|task_0123abcd|1,2,3\n" {
			b.Fatalf("got %q, %v", line, err)
		}
	}
	_ = w.Close()
	<-gone
}
