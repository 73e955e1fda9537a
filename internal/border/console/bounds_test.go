package console

import (
	"bytes"
	"encoding/json"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"reparto/internal/store/memory"
)

func TestIndentation_AnyJSON_IsAnUpperBound(t *testing.T) {
	for _, text := range []string{
		`{"a":[1,2,{"b":null}],"c":{}}`,
		strings.Repeat(`["]]]\"]\\",`, 100) + "0" + strings.Repeat("]", 100),
		strings.Repeat(`{"}":`, 100) + "0" + strings.Repeat("}", 100),
	} {
		var lines bytes.Buffer
		if err := json.Indent(&lines, []byte(text), "", "  "); err != nil {
			t.Fatal(err)
		}
		if added, got := lines.Len()-len(text), indentation([]byte(text)); got < added || got > 2*added {
			t.Errorf("%.40s: %d, and Indent adds %d", text, got, added)
		}
	}
}

func TestTask_DeepJSON_IsShownAsItIs(t *testing.T) {
	s := open(t, memory.New(), nil)
	deep := strings.Repeat("[", 2000) + strings.Repeat("0,", 2000) + "0" + strings.Repeat("]", 2000)
	if _, _, text := s.post("try", "function", "f", "limit", "60", "payload", deep); !strings.Contains(text, deep) {
		t.Errorf("a page of %d bytes without the payload", len(text))
	}
}

func TestBack_OutsideOfTheConsole_IsReplaced(t *testing.T) {
	for to, stays := range map[string]bool{
		"/console/": true, "/console/tasks?reason=..%5C&id=a/../b": true, "/console/tasks/a..b": true,
		`/console/../\example.com`: false, "/console/..//example.com": false, "/console/%2e%2e/x": false, `/console/\..\\example.com`: false,
		`/console/#/../../\example.com`: false, "/console/.\t./x": false, "//example.com/console/": false, "https://example.com/console/": false, "": false,
	} {
		if got := back(httptest.NewRequest("GET", "/?back="+url.QueryEscape(to), nil), "other"); (got == to) != stays {
			t.Errorf("%q leads to %q", to, got)
		}
	}
}

func TestLog_FormWithMetadata_HasOnlyItsSize(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.post("bulk", "do", "cancel", "metadata", "card=4711")
	if log := s.log.String(); strings.Contains(log, "card") || !strings.Contains(log, "metadata=9+bytes") {
		t.Error(log)
	}
}

func TestForms_TypedValues_AreReadOrRefusedByName(t *testing.T) {
	s := open(t, memory.New(), nil)
	_, at, _ := s.post("try", "function", " f ", "limit", "1h 30m", "payload", "a\r\nb")
	if _, _, payload := s.get(at + "/payload"); payload != "a\nb" {
		t.Fatalf("%s has the payload %.200q", at, payload)
	}
	for query, want := range map[string]string{
		"tasks?state=queued&from=2020-01-01+00:00&to=2200-01-01+00:00%2B01:00": at,
		"tasks?t=123&nocache=1&source=mail&mode=dark":                          at,
		"tasks?reson=X": "is reason meant?", "bulk?do=cancel&function=f&onwer=a": "is owner meant?",
	} {
		if code, _, text := s.get(query); !strings.Contains(text, want) {
			t.Errorf("%s: %d, and no %q", query, code, want)
		}
	}
}
