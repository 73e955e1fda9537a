package console

import (
	"net/http"
	"strings"
	"testing"

	"reparto/internal/api"
	"reparto/internal/store/memory"
)

func TestAbsent_FunctionOrWorkerIsUnknown_PageSaysSoAndStaysLive(t *testing.T) {
	s := open(t, memory.New(), nil)
	for path, want := range map[string]string{"function?name=f": "f has no worker", "worker?id=w&at=a": "w is not connected"} {
		code, _, text := s.get(path)
		if code != http.StatusNotFound || !strings.Contains(text, want) || !strings.Contains(text, words["PauseUpdates"].en) {
			t.Errorf("%s: %d %s", path, code, text)
		}
	}
}

func TestLists_Filtered_NameTheirFilter(t *testing.T) {
	expectText(t, api.Options{}, "/console/workers?function=f", "Filtered by |Function: |f|Remove the filter|", "No worker offers f.")
	s := open(t, memory.New(), nil)
	for _, list := range []string{"failures", "approvals"} {
		if _, _, text := s.get(list + "?owner=ada"); !strings.Contains(text, "Filtered by") || !strings.Contains(text, "ada") {
			t.Errorf("%s: %s", list, text)
		}
		if _, _, text := s.get(list); strings.Contains(text, "Filtered by") {
			t.Errorf("%s without a filter: %s", list, text)
		}
	}
}
