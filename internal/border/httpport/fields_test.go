package httpport

import (
	"net/http/httptest"
	"testing"

	"reparto/internal/api/taskheader"
	"reparto/internal/test/testkit"
)

// taskWithAllHeaders gives each header of a kind of request a value that it accepts.
func taskWithAllHeaders(t *testing.T, use taskheader.Use) *taskheader.Task {
	r := httptest.NewRequestWithContext(t.Context(), "POST", "/", nil)
	r.SetPathValue("function", "f")
	r.Header.Set("Idempotency-Key", "id")
	r.Header.Set("Reparto-Meta-A", "1")
	for _, name := range taskheader.Names(use) {
		value := "1"
		if h, _ := taskheader.Find(use, name); h.Set(&taskheader.Task{}, value) != nil {
			value = "2100-01-01"
		}
		r.Header.Set(headerPrefix+name, value)
	}
	if use == taskheader.Durable {
		r.Header.Del("Reparto-Timeout") // another name for the TTL
		r.Header.Set("Reparto-After-Options", "pipe, always, omit-results")
		r.Header.Set("Reparto-On-Finish", "g")
		r.Header.Set("Reparto-On-Finish-Meta-A", "1")
	}
	task, err := taskOf(r, use == taskheader.Durable)
	if err != nil {
		t.Fatal(err)
	}
	return task
}

func TestTaskOf_AllHeaders_SetEveryField(t *testing.T) {
	body := []string{"payload", "text", "payload_ref"}
	if unset := testkit.UnsetFields(&taskWithAllHeaders(t, taskheader.Durable).EnqueueTask, append(body, "fresh_id", "age")...); unset != nil {
		t.Errorf("no header sets %v of a durable task", unset)
	}
	if unset := testkit.UnsetFields(taskWithAllHeaders(t, taskheader.Submitted).Submit(), append(body, "fail_fast", "download_result", "linger")...); unset != nil {
		t.Errorf("no header sets %v of a submitted task", unset)
	}
}
