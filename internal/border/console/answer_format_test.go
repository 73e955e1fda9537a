package console

import (
	"net/http"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestApprove_QuestionOfAnAgent_AnswersYesOrStaysOpen(t *testing.T) {
	const toolCall = `{"tool":"refund","arguments":"{}"}`
	for _, c := range []struct {
		name, payload, text string
		state               task.State
		result              string
	}{
		{"agent/approval/0", toolCall, "", task.Succeeded, "yes"},
		{"agent/0/refund/approval", toolCall, " Yes\r\n", task.Succeeded, "yes"},
		{"agent/approval/0", toolCall, "looks fine", task.Scheduled, ""},
		{"order/approval", `{"tool":"drill"}`, "looks fine", task.Succeeded, "looks fine"},
		{"review", toolCall, "", task.Succeeded, ""},
	} {
		t.Run(c.name+" "+c.text, func(t *testing.T) {
			question := plain("approve", task.Scheduled, "", plain("run", task.Succeeded, "", nil))
			question.Payload, question.Durable.Manual = []byte(c.payload), true
			question.Durable.Run.Parent.Name, question.Durable.Run.Parent.Detached = c.name, true
			question.Outcome, question.Finished, question.Due = task.Outcome{}, time.Time{}, question.Deadline
			question.Durable.Retention = time.Hour
			store := memory.New()
			storetest.Write(t, store, storetest.New(question))
			s := open(t, store, nil)

			code, _, page := s.post("tasks/"+question.ID+"/answer", "do", "approve", "answer", c.text)
			if refused := code == http.StatusBadRequest; refused != (c.state == task.Scheduled) {
				t.Errorf("status %d: %s", code, page)
			}
			r, err := s.backend.Task(t.Context(), question.ID)
			if err != nil || r.State != c.state || string(r.Outcome.Result) != c.result {
				t.Errorf("got %+v, %v; want %v with %q", r, err, c.state, c.result)
			}
		})
	}
}
