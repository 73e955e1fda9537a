package console

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"

	pb "reparto/gen/reparto/v1"
)

var (
	postedForm  = regexp.MustCompile(`(?s)<form[^>]* method="post"[^>]* action="/console/([^"]*)"[^>]*>(.*?)</form>`)
	hiddenField = regexp.MustCompile(`<input type="hidden" name="([^"]*)" value="([^"]*)">`)
)

// shownForm is a form as a page has shown it.
type shownForm struct {
	s      *site
	action string
	hidden url.Values
}

// form loads a page, and returns its first form that is sent to action.
func (s *site) form(path, action string) shownForm {
	s.t.Helper()
	_, _, page := s.get(path)
	for _, found := range postedForm.FindAllStringSubmatch(page, -1) {
		if found[1] != action {
			continue
		}
		f := shownForm{s, action, url.Values{}}
		for _, field := range hiddenField.FindAllStringSubmatch(found[2], -1) {
			f.hidden.Add(html.UnescapeString(field[1]), html.UnescapeString(field[2]))
		}
		return f
	}
	s.t.Fatalf("%s has no form for %s: %s", path, action, visible(page))
	return shownForm{}
}

// send submits the form with further fields, and returns the page that follows.
func (f shownForm) send(fields ...string) (code int, at, page string) {
	f.s.t.Helper()
	for name, values := range f.hidden {
		fields = append(fields, name, values[0])
	}
	return f.s.post(f.action, fields...)
}

// by returns the form as a button with another formaction sends it.
func (f shownForm) by(action string) shownForm {
	f.action = action
	return f
}

// other returns the clients of a second operator.
func (s *site) other() *clients {
	r := httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, "/", nil)
	return newClients(r, s.console.o.Connect(r, ""))
}

// manual stores tasks that wait for an answer.
func (s *site) manual(ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		s.enqueue("", &pb.EnqueueTask{TaskId: id, Function: "pay", Manual: true})
	}
}

// end lets a second operator end tasks: "approve" or "reject" manual ones, or "cancel" any.
func (s *site) end(how string, ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		var err error
		switch how {
		case "approve":
			_, err = s.other().tasks.AnswerTask(s.t.Context(), &pb.AnswerTaskRequest{TaskId: id})
		case "reject":
			req := &pb.AnswerTaskRequest{TaskId: id, Failure: &pb.Failure{Reason: "REJECTED"}}
			_, err = s.other().tasks.AnswerTask(s.t.Context(), req)
		default:
			err = s.other().cancelTask(id)
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
}

// states returns the states of tasks, such as "FAILED gone".
func (s *site) states(ids ...string) string {
	var all []string
	for _, id := range ids {
		t, err := s.other().basicTask(id)
		if err != nil {
			all = append(all, "gone")
		} else {
			all = append(all, strings.TrimPrefix(t.GetState().String(), "TASK_STATE_"))
		}
	}
	return strings.Join(all, " ")
}
