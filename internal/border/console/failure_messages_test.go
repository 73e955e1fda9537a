package console

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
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
		if len(links) < 4 {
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

// numbered returns n messages, with the numbers from 1 on.
func numbered(format string, n int) (messages []string) {
	for i := range n {
		messages = append(messages, fmt.Sprintf(format, i+1))
	}
	return messages
}

func times(n int, message string) []string { return slices.Repeat([]string{message}, n) }

func TestFailures_AwkwardMessages_CountWhatTheirLinksSelect(t *testing.T) {
	long := strings.Repeat("é", 2000)
	for name, c := range map[string]struct {
		query        string
		messages     []string
		counts, text string
	}{
		"one within another":  {"", []string{"busy", "busy", "still busy"}, "3 2 1", "still busy"},
		"an empty one":        {"", []string{"", "busy"}, "2 1 1", "–"},
		"long ones":           {"", []string{long + "end A", long + "end B", "c"}, "3 1 1 1", "éend B"},
		"long, unlike within": {"", []string{long + "A" + long, long + "B" + long}, "2 1 1", "éBé"},
		"spaces and quotes":   {"", []string{" a\r\nb\n", `"c\td"`, "c\td"}, "3 1 1 1", "c d"},
		"with a filter":       {"?error_message=402", []string{long + " 402", long, "a 402", "b"}, "2 1 1", "a 402"},
		"only an ID differs":  {"", numbered("order %d is unknown", 45), "45", "is unknown"},
		"an ID and another message": {
			"", slices.Concat(numbered("Card declined for order %d", 19), times(3, "Card declined")), "22 19 3", "for order *",
		},
		"one task for each status": {"", []string{"HTTP 402", "HTTP 503"}, "2 1 1", "HTTP 402"},
		"statuses and IDs": {
			"", slices.Concat(numbered("HTTP 402 for a%d", 20), numbered("HTTP 503 for b%d", 3)), "23 20 3", "HTTP 503 for *",
		},
		"IDs with only one status": {
			"", slices.Concat(numbered("HTTP 402 for %d", 10), times(20, "HTTP 503 for 0")), "30 20 10", "HTTP 402 for *",
		},
		"many statuses": {"", slices.Repeat(numbered("HTTP 50%d", 7), 3), "21 3 3 3 3 3 3 3", "HTTP 507"},
	} {
		t.Run(name, func(t *testing.T) {
			s := failedWith(t, c.messages...)
			if got := strings.Join(s.failureCounts("failures"+c.query), " "); got != c.counts {
				t.Errorf("the rows have the counts %s, want %s", got, c.counts)
			}
			_, _, page := s.get("failures" + c.query)
			shows(t, page, c.text)
		})
	}
}

func TestFailures_ManyMessages_AreAllOnTheGroupsOwnPage(t *testing.T) {
	s := failedWith(t, slices.Repeat(numbered("status %d", messagesOfAGroup+2), 2)...)
	_, _, page := s.get("failures")
	shows(t, page, "Tasks with other messages: 4.")
	if counts := s.failureCounts(s.linkNamed(page, "Show")); len(counts) != 1+messagesOfAGroup+2 {
		t.Errorf("the rows have the counts %v", counts)
	}
}

func TestFailures_GroupOfMessages_IsNamedByItsListAndItsButtons(t *testing.T) {
	s := failedWith(t, append(numbered("order %d is unknown", 6), "busy")...)
	_, _, page := s.get("failures")
	links := linksOf(elements(s.parse(page), "tr")[2])
	_, _, list := s.get(links[0])
	shows(t, list, "Message: order * is unknown")
	_, _, question := s.get(links[3])
	shows(t, question, "order * is unknown")
	_, _, page = s.send("bulk", s.fieldsOfForm(question, "bulk"))
	shows(t, page, "Tasks deleted: 6.", "Message: order * is unknown")
	if code, _, _ := s.get("bulk?do=delete&error_group=order"); code != http.StatusBadRequest {
		t.Errorf("a malformed group: status %d", code)
	}
}

func TestFailures_ReasonsDifferInSpacesAndQuotes_KeepTheirRows(t *testing.T) {
	store := memory.New()
	for i, why := range []string{"BUSY", " BUSY", `" BUSY"`} {
		r := plain("charge", task.Failed, why, nil)
		r.ID = fmt.Sprint("t", i)
		storetest.Write(t, store, storetest.New(r))
	}
	s := open(t, store, nil)
	for left := 3; left > 0; left-- {
		_, _, page := s.get("failures")
		_, _, question := s.get(linksOf(elements(s.parse(page), "tr")[1])[3])
		s.send("bulk", s.fieldsOfForm(question, "bulk"))
		if got := s.failureCounts("failures"); len(got) != left-1 {
			t.Fatalf("after the deletion of one of %d rows, the others have %v", left, got)
		}
	}
}

func TestFind_OtherCase_FindsAllSpellingsAndChangesOnlyOne(t *testing.T) {
	s := failedWith(t, slices.Concat(times(15, "Gateway timeout"), times(2, "GATEWAY TIMEOUT, año"), times(1, "busy"))...)
	s.enqueue("", &pb.EnqueueTask{TaskId: "Order-1", Function: "Mail", Key: "Acme"})
	for text, want := range map[string]string{
		"AÑO": "año", "runtimeerror": "Type of error: runtimeerror charge", "error": "Reason: error charge",
		"order-": "Order-1", "mAIL": "Function: mAIL Mail", "acme": "Key: acme Mail",
	} {
		_, _, page := s.get("find?q=" + url.QueryEscape(text))
		shows(t, page, want)
	}
	for _, text := range []string{"gateway+timeout", "Gateway+timeout"} {
		_, _, page := s.get("find?q=" + text)
		_, _, list := s.get(s.linkNamed(page, "All that match"))
		shows(t, list, "Failed 17", "!Delete all that match")
		_, _, list = s.get(s.linkNamed(list, "GATEWAY TIMEOUT"))
		_, _, question := s.get(s.linkNamed(list, "Delete all that match …"))
		shows(t, list+question, "Failed 2", "would be deleted: 2.")
	}
	_, _, page := s.get("find?q=busy")
	_, _, list := s.get(s.linkNamed(page, "All that match"))
	shows(t, list, "Delete all that match")
	_, _, page = s.get("bulk?do=delete&error_message=gateway")
	shows(t, page, "No task that matches")
	for _, do := range []string{"retry", "cancel", "delete"} {
		if code, _, _ := s.post("bulk", "do", do, "function", "CHARGE", "ignore_case", "true"); code != http.StatusBadRequest {
			t.Errorf("%s in any case: status %d", do, code)
		}
	}
}

// linkNamed returns the path of the first link of a page that has a text.
func (s *site) linkNamed(page, text string) string {
	s.t.Helper()
	for _, a := range elements(s.parse(page), "a") {
		if href, _ := attribute(a, "href"); textOf(a) == text {
			return strings.TrimPrefix(href, root)
		}
	}
	s.t.Fatalf("no link is named %q: %s", text, page)
	return ""
}

func TestFailures_HandledChildHasTheSameError_IsNeitherCountedNorListed(t *testing.T) {
	store, parent := memory.New(), plain("order", task.Succeeded, "", nil)
	alone, handled := plain("charge", task.Failed, "ERROR", nil), plain("charge", task.Failed, "ERROR", parent)
	storetest.Write(t, store, storetest.New(parent), storetest.New(alone), storetest.New(handled))
	if got := open(t, store, nil).failureCounts("failures"); !slices.Equal(got, []string{"1"}) {
		t.Errorf("the rows have the counts %v", got)
	}
}
