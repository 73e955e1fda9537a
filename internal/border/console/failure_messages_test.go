package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// failedWith serves tasks of one function and one type of error, which have failed with these messages.
func failedWith(t *testing.T, messages ...string) *site {
	t.Helper()
	var changes []task.Change
	for i, message := range messages {
		r := plain("charge", task.Failed, "ERROR", nil)
		r.ID = fmt.Sprintf("t%03d", i)
		r.Outcome.Failure.ErrorType, r.Outcome.Failure.Message = "RuntimeError", message
		changes = append(changes, storetest.New(r))
	}
	store := memory.New()
	storetest.Write(t, store, changes...)
	return open(t, store, nil)
}

// failureCounts returns the counts in the rows of a page of failures. It checks that each is what the row's link lists,
// and what its Retry covers.
func (s *site) failureCounts(path string) (counts []string) {
	s.t.Helper()
	_, _, page := s.get(path)
	for _, row := range elements(s.parse(page), "tr") {
		links := linksOf(row) // the list, the message, Retry and Delete
		if len(links) == 0 {
			continue
		}
		count := textOf(elements(row, "a")[0])
		counts = append(counts, count)
		_, _, list := s.get(links[0])
		if listed := fmt.Sprint(strings.Count(list, `name="task"`)); listed != count {
			s.t.Errorf("%s lists %s tasks, and its row has %s", links[0], listed, count)
		}
		_, _, question := s.get(links[2])
		if !strings.Contains(question, fmt.Sprintf(words["WouldRetry"].en, count)) {
			s.t.Errorf("%s does not cover the %s tasks of its row: %s", links[2], count, question)
		}
	}
	return counts
}

func TestFailures_TwoMessagesOfOneType_AreCountedAndRetriedApart(t *testing.T) {
	busy, declined := slices.Repeat([]string{"HTTP 503"}, 25), slices.Repeat([]string{"HTTP 402 card declined"}, 15)
	s := failedWith(t, slices.Concat(busy, declined)...)
	if got := s.failureCounts("failures"); !slices.Equal(got, []string{"40", "25", "15"}) {
		t.Fatalf("the rows have the counts %v", got)
	}
	_, _, found := s.get("find?q=402")
	shows(t, found, "card declined", "!HTTP 503")

	_, _, page := s.get("failures")
	_, _, question := s.get(linksOf(elements(s.parse(page), "tr")[2])[2])
	s.send("bulk", s.fieldsOfForm(question, "bulk"))
	_, _, page = s.get("failures")
	if got := s.failureCounts("failures"); !slices.Equal(got, []string{"15"}) || strings.Contains(page, "HTTP 503") {
		t.Errorf("after the retry of one message, the rows have the counts %v: %s", got, page)
	}
}

func TestFailures_AwkwardMessages_CountWhatTheirLinksSelect(t *testing.T) {
	long := strings.Repeat("é", 150)
	for name, c := range map[string]struct {
		path           string
		messages, want []string
	}{
		"one within another": {"failures", []string{"busy", "busy", "still busy"}, []string{"3", "3", "1"}},
		"an empty one":       {"failures", []string{"", "busy"}, []string{"2", "1"}},
		"long ones":          {"failures", []string{"x" + long + "a", "x" + long + "b", "c"}, []string{"3", "2", "1"}},
		"spaces and quotes":  {"failures", []string{" a\r\nb\n", `"c\td"`, "c\td"}, []string{"3", "1", "1", "1"}},
		"with a filter": {
			"failures?error_message=402", []string{long + " 402", long, "a 402", "b"}, []string{"2", "1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got := failedWith(t, c.messages...).failureCounts(c.path); !slices.Equal(got, c.want) {
				t.Errorf("the rows have the counts %v, want %v", got, c.want)
			}
		})
	}
}

func TestFailures_EachMessageIsUnique_ShowsAFewAndCountsTheRest(t *testing.T) {
	var messages []string
	for i := range 45 {
		messages = append(messages, fmt.Sprintf("order %d is unknown", i))
	}
	s := failedWith(t, messages...)
	if got := s.failureCounts("failures"); !slices.Equal(got, []string{"45", "1", "1", "1", "1", "1"}) {
		t.Errorf("the rows have the counts %v", got)
	}
	if _, _, page := s.get("failures"); !strings.Contains(page, "Tasks with other messages: 40.") {
		t.Errorf("the page does not count the others: %s", page)
	}
}

func TestFailures_HandledChildHasTheSameError_IsNeitherCountedNorListed(t *testing.T) {
	store, parent := memory.New(), plain("order", task.Succeeded, "", nil)
	alone, handled := plain("charge", task.Failed, "ERROR", nil), plain("charge", task.Failed, "ERROR", parent)
	storetest.Write(t, store, storetest.New(parent), storetest.New(alone), storetest.New(handled))
	if got := open(t, store, nil).failureCounts("failures"); !slices.Equal(got, []string{"1"}) {
		t.Errorf("the rows have the counts %v", got)
	}
}
