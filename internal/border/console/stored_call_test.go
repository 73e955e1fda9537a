package console

import (
	"strings"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestTask_CallWithAuthorization_ShowsNeitherThatNorARetry(t *testing.T) {
	store := memory.New()
	for id, isCall := range map[string]bool{"call": true, "job": false} { // as 0.13.0 has stored them
		r := plain(id, task.Failed, "BUG", nil)
		r.Function, r.Durable.Submitted = "/shop.Bank/Charge", isCall
		r.Metadata = map[string]string{task.AuthorizationKey: "Bearer hush"}
		storetest.Write(t, store, storetest.New(r))
	}
	s := open(t, store, nil)

	for _, path := range []string{"tasks", "tasks/call", "tasks/job", "try?task=call", "try?task=job"} {
		_, _, page := s.get(path)

		offersRetry := strings.Contains(page, `<form id="retry"`)
		if strings.Contains(page, "hush") || offersRetry != (path == "tasks/job") {
			t.Errorf("%s offers a retry: %v, and shows %s", path, offersRetry, visible(page))
		}
	}
	_, _, page := s.get("try?task=job")
	_, _, page = s.send("try", s.fieldsOfForm(page, "try"))
	if !strings.Contains(page, "give rpc:authorization in its place") {
		t.Errorf("a copy without the authorization is not refused: %s", visible(page))
	}
}
