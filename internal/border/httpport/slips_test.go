package httpport

import (
	"net/http"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
)

func TestSlips_ThatWouldWidenAChange_AreRefusedByName(t *testing.T) {
	const asJSON, service = "Content-Type: application/json", "/reparto.v1.TaskService/"
	p := open(t, api.Options{}, Options{})
	p.do("POST", "/v1/functions/f", "", "Idempotency-Key: a", "Prefer: respond-async", "Reparto-Delay: 1h")
	answers := func(code int, want, path, body string, headers ...string) {
		t.Helper()
		if got := p.do("POST", path, body, headers...); got.code != code || !strings.Contains(got.body, want) {
			t.Errorf("%s %s %v: %d %s; want %d with %s", path, body, headers, got.code, got.body, code, want)
		}
	}
	for _, method := range []string{"CancelTasks", "RetryTasks", "RescheduleTasks", "DeleteTasks"} {
		for name, value := range map[string]string{
			"key": `""`, "idPrefix": `""`, "worker_id": `null`, "state": `0`, "metadata": `{}`, "manual": `false`,
			"enqueuedFrom": `null`, "enqueued_before": `"0001-01-01T00:00:00Z"`, "function": `"g"`,
		} {
			answers(400, name, service+method, `{"filter":{"function":"f","`+name+`":`+value+`}}`, asJSON)
		}
		answers(400, "older_than", service+method+"?older_than=3d", `{"filter":{"function":"f"}}`, asJSON)
		answers(400, "X-Dry-Run", service+method, `{"filter":{"function":"f"}}`, asJSON, "X-Dry-Run: 1")
		answers(400, "field 99", service+method, "\x0a\x03\x98\x06\x01", "Content-Type: application/proto")
	}
	answers(400, "dry run", service+"CancelTask?dryRun=1", `{"taskId":"a"}`, asJSON)
	for _, route := range []string{"cancel", "retry", "delete", "answer", "signals/s"} {
		for _, query := range []string{"dry_run=true", "dry-run", "dryRun=All", "dry=0&dry=1", "a=1;DRYRUN=%"} {
			answers(400, "dry run", "/v1/tasks/a/"+route+"?"+query, "")
		}
		answers(400, "dry run", "/v1/tasks/a/"+route, "", "Prefer: wait=1, dry-run")
	}
	for _, route := range []string{"cancel", "retry", "delete", "run-now", "reschedule?delay=0s"} {
		answers(400, "dry run", "/v1/tasks/a/"+route, `{"why":{"a":1},"dryRun":true}`)
		answers(400, "dry run", "/v1/tasks/a/"+route, "a=b&dry_run=1")
		const part = "--b\r\nContent-Disposition: form-data; name=dry_run\r\n\r\n1\r\n--b--\r\n"
		answers(400, "dry run", "/v1/tasks/a/"+route, part, "Content-Type: multipart/form-data; boundary=b")
	}

	withUnsetFields := protojson.MarshalOptions{EmitUnpopulated: true}.Format(
		&pb.CancelTasksRequest{Filter: &pb.TaskFilter{Function: "f"}, DryRun: true})
	answers(http.StatusOK, `"1"`, service+"CancelTasks", withUnsetFields, asJSON)
	answers(http.StatusOK, "SCHEDULED", service+"ListTasks?dry_run=1", `{"filter":{"function":"","state":null}}`, asJSON)
	unsetFields := protojson.MarshalOptions{EmitUnpopulated: true}.Format(&pb.ListTasksRequest{Filter: &pb.TaskFilter{}})
	for _, method := range []string{"ListTasks", "ListFailureReasons"} {
		for _, tenant := range []string{"key", "owner"} {
			answers(400, tenant+" is empty", service+method, `{"filter":{"`+tenant+`":""}}`, asJSON)
			answers(400, tenant+" is empty", service+method, `{"filter":{"`+tenant+`":null}}`, asJSON)
		}
	}
	answers(http.StatusOK, "SCHEDULED", service+"ListTasks", unsetFields, asJSON)
	answers(http.StatusOK, "CANCELLED", "/v1/tasks/a/cancel?dry_run=no", `{"dry_run":false,"note":"a, dry_run"}`)
}

func TestEmptyHeader_WithWhichATaskWouldRunEarlyOrTwice_IsRefused(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	refused := []string{"Idempotency-Key", "Reparto-Run-At", "Reparto-Delay", "Reparto-Expire-At", "Reparto-Unique"}
	for _, name := range refused {
		got := p.do("POST", "/v1/functions/f", "", "Prefer: respond-async", name+": ")
		if got.code != http.StatusBadRequest || !strings.Contains(got.body, name+": is empty") {
			t.Errorf("%s: %d %s", name, got.code, got.body)
		}
	}
	got := p.do("POST", "/v1/functions/f", "", "Prefer: respond-async", "Reparto-Key: ", "Reparto-Priority: ")
	if got.code != http.StatusAccepted {
		t.Errorf("other empty headers: %d %s", got.code, got.body)
	}
}
