package archive

import (
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestCopy_TwoTasksLookLikeTheOriginal_KeepsBoth(t *testing.T) {
	from, to := memory.New(), openFile(t)
	storetest.Write(t, from, storetest.New(storetest.Unique("a", "v", task.Queued)))
	storetest.Write(t, from, storetest.New(storetest.Unique("b", "v", task.Failed)))
	storetest.Write(t, from, storetest.Later(storetest.Unique("b", "v", task.Queued), task.Failed)) // as 0.6.0 retries
	if _, err := Copy(t.Context(), from, to, silent); err != nil {
		t.Fatal(err)
	}
	storetest.WantOriginal(t, to, "v", "b")
	if r, err := to.Get(t.Context(), "a"); r == nil || r.Unique() != "" {
		t.Errorf("the other task is %+v, %v", r, err)
	}
}
