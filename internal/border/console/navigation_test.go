package console

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestSignIn_EachSingleRight_LandsOnAPageWhoseLinksWork(t *testing.T) {
	for right, want := range map[string]string{
		"administer: true": "", "observe: true": "", "submit: ['*']": "tasks", "answer: ['*']": "approvals",
		"schedule: ['*']": "schedules", "work: ['*']": "", "monitor: true": "",
	} {
		t.Run(right, func(t *testing.T) {
			s := open(t, memory.New(), map[string]string{"p": right})
			code, at, page := s.post("signin", "token", s.tokens["p"])
			if code != http.StatusOK || at != want {
				t.Fatalf("the sign-in leads to %q with the status %d, want %q: %s", at, code, want, page)
			}
			shows(t, page, "Sign out")
			links := linksOf(s.parse(page))
			if strings.Contains(page, `role="search"`) {
				links = append(links, "find?q=a")
			}
			for _, link := range links {
				if code, _, _ := s.get(link); code != http.StatusOK {
					t.Errorf("the link to %q has the status %d", link, code)
				}
			}
		})
	}
}

func TestNewTask_Offer_NeedsTheRightAndAFunctionThatTakesTasks(t *testing.T) {
	store := memory.New()
	for _, function := range []string{"mail", "sum"} {
		storetest.Write(t, store, storetest.New(plain(function, task.Failed, "BUG", nil)))
	}
	s := open(t, store, map[string]string{
		"watcher": "observe: true, payloads: true",
		"mailer":  "observe: true, payloads: true, submit: [mail, '/http/*']",
	})
	s.attachWorker("mail", "sum", "/http/shop")
	pages := []string{
		"tasks", "tasks/mail", "tasks/sum", "function?name=mail", "function?name=sum", "function?name=/http/shop",
	}
	isOffer := func(link string) bool { return strings.HasPrefix(link, "try") }
	for principal, want := range map[string][]string{
		"watcher": nil, "mailer": {"tasks", "tasks/mail", "function?name=mail"},
	} {
		s.post("signin", "token", s.tokens[principal])
		offered := slices.DeleteFunc(slices.Clone(pages), func(path string) bool {
			return !slices.ContainsFunc(s.pageLinks(path), isOffer)
		})
		if !slices.Equal(offered, want) {
			t.Errorf("%s is offered a new task at %q, want %q", principal, offered, want)
		}
	}
}
