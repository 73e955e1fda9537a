package httpport

import (
	"strings"
	"testing"

	"reparto/internal/api"
)

func TestSignalsAndRetry_EachRequest_GetsItsAnswer(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	p.do("POST", "/v1/functions/chat", "", "Idempotency-Key: c", "Prefer: respond-async")
	p.do("POST", "/v1/functions/chat", "", "Idempotency-Key: manual", "Prefer: respond-async", "Reparto-Manual: 1")
	for _, c := range []struct {
		request, key, body string
		code               int
		want               string
	}{
		{"POST c/signals/message", "m1", "hi\xff", 200, `"signal_id": "m1"`},
		{"POST c/signals/message", `"m1"`, "hi\xff", 200, `"existed": true`},
		{"POST c/signals/message", "m1", "other", 409, "SIGNAL_ID_CONFLICT"},
		{"POST c/signals/order/paid", "", "", 200, `"existed": false`},
		{"POST c/signals/message?signal_id=m2", "", "", 400, "Idempotency-Key"},
		{"POST c/signals/message", "\xff", "", 400, "Idempotency-Key"},
		{"POST c/signals/message", `""`, "", 400, "Idempotency-Key: is empty"},
		{"POST c/signals/%ff", "", "", 400, "SIGNAL_NAME"},
		{"POST c/signals/", "", "", 400, "SIGNAL_NAME"},
		{"POST nothing/signals/message", "", "", 404, "TASK_NOT_FOUND"},
		{"POST manual/signals/message", "", "", 400, "TASK_TAKES_NO_SIGNALS"},
		{"GET c?steps=true", "", "", 200, `"aGn/"`},
		{"GET c?steps=true", "", "", 200, `"order/paid"`},
		{"POST c/cancel", "", "", 200, "CANCELLED"},
		{"POST c/signals/message", "", "late", 409, "TASK_FINISHED"},
		{"POST c/retry?from_name=charge", "", "", 400, "STEP_NOT_FOUND"},
		{"POST c/retry?from_name=", "", "", 400, "give the name"},
		{"POST c/retry?drop_signal=true", "", "", 400, "name the receive"},
		{"POST c/retry?from_name=m&drop_signal=perhaps", "", "", 400, "drop_signal"},
		{"POST c/retry?from=charge", "", "", 400, "from_name"},
		{"POST c/retry?repeat_steps=charge", "", "", 400, "STEP_NOT_FOUND"},
		{"POST c/retry?repeat_steps=charge&repeat_steps=", "", "", 400, "give the name"},
		{"POST c/retry?repeat_steps=%ff", "", "", 400, "UTF-8"},
		{"POST c/retry?repeat=charge", "", "", 400, "repeat_steps"},
		{"POST c/retry?repeat_failed=maybe", "", "", 400, "repeat_failed"},
		{"POST c/retry?repeat_failed=true", "", "", 200, "QUEUED"},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		var headers []string
		if c.key != "" {
			headers = append(headers, "Idempotency-Key: "+c.key)
		}
		got := p.do(method, "/v1/tasks/"+path, c.body, headers...)
		if got.code != c.code || !strings.Contains(got.body, c.want) {
			t.Errorf("%s: %d %s; want %d with %s", c.request, got.code, got.body, c.code, c.want)
		}
	}
}
