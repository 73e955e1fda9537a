package httpport

import (
	"strings"
	"testing"
	"time"

	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

func TestGet_Run_HasItsChildrenAndOnRequestItsSteps(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	run, child := storetest.New(storetest.Parent("p", task.Succeeded)), storetest.Child("p", "pay", task.Succeeded)
	run.Notes = []task.Note{(&task.Step{Name: "price", Kind: task.PlainStep, Ended: time.Now(), Value: []byte("40")}).Note(0)}
	run.Record.ForgetAt, child.ForgetAt, child.Payload = time.Now().Add(time.Hour), time.Now().Add(time.Hour), []byte("40")
	storetest.Write(t, p.dispatch.Options().Store, run, storetest.New(child))
	for _, c := range []struct {
		path, want string
		forty      bool
	}{
		{"/p", `"children"`, false}, {"/p?wait=1s", `"children"`, false}, {"/p?steps=true", `"price"`, true}, {"/p?steps=some", "steps", false},
		{"?parent=p", `"pay"`, false}, {"?parent=p&previews=true", `"payload_preview"`, true}, {"?parent=p&parent_id=q", "give one", false},
	} {
		if got := p.do("GET", "/v1/tasks"+c.path, ""); !strings.Contains(got.body, c.want) || strings.Contains(got.body, "NDA=") != c.forty {
			t.Errorf("%s: %d %s", c.path, got.code, got.body)
		}
	}
}
