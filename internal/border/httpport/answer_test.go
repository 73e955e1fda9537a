package httpport

import (
	"crypto/rand"
	"strings"
	"testing"

	"reparto/internal/api"
)

func TestAnswer_BodyOrFail_IsTheOutcome(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	if got := p.do("POST", "/v1/functions/sum", "1,2", "Reparto-Manual: 1"); got.code != 400 {
		t.Errorf("without Prefer: %d %s", got.code, got.body)
	}
	for _, id := range []string{"a", "b", "json"} {
		p.do("POST", "/v1/functions/sum", "1,2", "Idempotency-Key: "+id, "Prefer: respond-async", "Reparto-Manual: 1")
	}
	for _, c := range []struct {
		path, body string
		code       int
		want       string
	}{
		{"a/answer?rejected", "no", 400, "looks like a verdict"},
		{"a/answer?failed=REJECTED", "no", 400, "?fail=REASON"},
		{"a/answer?approve=false", "", 400, "?fail=REASON"},
		{"a/answer?isApproved=0", "", 400, "looks like a verdict"},
		{"a/answer?status=DENIED", "", 400, "looks like a verdict"},
		{"a/answer?decision=no", "", 400, "looks like a verdict"},
		{"a/answer?source=shop&approver=ann&state=x7", "yes", 200, `"yes"`},
		{"a/answer", "yes", 200, "SUCCEEDED"},
		{"a/answer", "no", 409, "TASK_FINISHED"},
		{"json/answer", `{"fail":"REJECTED","approved":false}`, 200, "SUCCEEDED"},
		{"c/answer", "yes", 404, "TASK_NOT_FOUND"},
		{"b/answer?reason=REJECTED", "", 400, "?fail=REASON"},
		{"b/answer?fail", "", 400, "failure.reason"},
		{"b/answer?fail=A&fail=B", "", 400, "more than once"},
		{"b/answer?fail=REJECTED", "too much\xff", 200, "too much"},
		{"b/answer", "yes", 409, "REJECTED"},
	} {
		if got := p.do("POST", "/v1/tasks/"+c.path, c.body); got.code != c.code || !strings.Contains(got.body, c.want) {
			t.Errorf("%s: %d %s; want %d with %s", c.path, got.code, got.body, c.code, c.want)
		}
	}
}

func TestAnswer_Verdict_IsRefusedOnlyAgainstTheOutcome(t *testing.T) {
	const refused = "against the outcome"
	p := open(t, api.Options{}, Options{})
	for _, c := range []struct{ queries, plain, withFail string }{
		{"status=success state=OK approved isApproved=true success=1 decision=yes rejected=0", "SUCCEEDED", refused},
		{"status=failed rejected ok=0 approval=denied decision=false verdict=not_approved", refused, "FAILED"},
		{"status=0 outcome=paid cancelled=false", "SUCCEEDED", "FAILED"},
		{"status=ok&status=denied approved&declined", refused, refused},
	} {
		for query := range strings.FieldsSeq(c.queries) {
			for query, want := range map[string]string{query: c.plain, query + "&fail=NO": c.withFail} {
				id := rand.Text()
				p.do("POST", "/v1/functions/f", "", "Idempotency-Key: "+id, "Prefer: respond-async", "Reparto-Manual: 1")
				if got := p.do("POST", "/v1/tasks/"+id+"/answer?"+query, ""); !strings.Contains(got.body, want) {
					t.Errorf("%s: %d %s; want %s", query, got.code, got.body, want)
				}
			}
		}
	}
}
