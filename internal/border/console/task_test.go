package console

import (
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestTask_Failed_ShowsStacksAndWhyNoAttemptFollowed(t *testing.T) {
	store, r := memory.New(), full("t", task.Failed)
	r.Attempts[0].Failure.Stack = "first.py:1" + nasty
	r.Attempts[1].Ended, r.Attempts[1].Failure = r.Finished, &task.Failure{Reason: "X", Message: "why", Stack: "second.py:2"}
	r.Outcome.Failure.Retry = false
	storetest.Write(t, store, storetest.New(r))
	s := open(t, store, map[string]string{"watcher": "observe: true", "boss": "administer: true"})
	s.post("signin", "token", s.tokens["boss"])
	_, _, page := s.get("tasks/t")
	shows(t, page, "Stack of attempt 2 second.py:2", `first.py:1<script>alert(1)</script>\x1b[31m\u202e`,
		"No attempt followed: the handler did not ask for a retry.", "2 made, 2 failed, 1 lost.", "!of 7", ":00 UTC")
	s.post("signin", "token", s.tokens["watcher"])
	_, _, page = s.get("tasks/t")
	shows(t, page, "did not ask for a retry", "!.py")
}

func TestTask_Delayed_NamesWhatItWaitsFor(t *testing.T) {
	store, r := memory.New(), full("t", task.Scheduled)
	r.Attempts, r.Due, r.Deadline = nil, time.Now().Add(time.Hour), time.Now().Add(2*time.Hour)
	storetest.Write(t, store, storetest.New(r))
	_, _, page := open(t, store, nil).get("tasks/t")
	shows(t, page, "Waits for its time")
}

func TestTask_KeyAndMetadata_LinkToTheTasksThatHaveThem(t *testing.T) {
	store, r, other := memory.New(), full("wanted", task.Failed), full("other", task.Failed)
	r.Key, r.Metadata = "a&b c", map[string]string{"shop": "7", "note": "two words=\n\"", "a=b": "c", "empty": "", nasty: nasty}
	other.Metadata = map[string]string{"note": "two", "a": "b=c"}
	storetest.Write(t, store, storetest.New(r), storetest.New(other))
	s := open(t, store, nil)
	_, _, page := s.get("tasks/wanted")
	links := regexp.MustCompile(`href="/console/(tasks\?children=true&amp;(?:key|metadata)=[^"]*)"`).FindAllStringSubmatch(page, -1)
	if len(links) != 1+len(r.Metadata) {
		t.Fatalf("the links are %q", links)
	}
	for _, link := range links {
		_, _, list := s.get(html.UnescapeString(link[1]))
		shows(t, list, "wanted", "!other")
	}
}

func TestOutputTails_LongOutputOfTwoAttempts_KeepTheEnd(t *testing.T) {
	data := func(text string) *pb.OutputItem {
		return &pb.OutputItem{Content: &pb.OutputItem_Data{Data: []byte(text)}}
	}
	line := func(attempt int32, text string) *pb.OutputItem {
		return &pb.OutputItem{Attempt: attempt, Content: &pb.OutputItem_Log{Log: text}}
	}
	var o outputTails
	o.add(&pb.ReadOutputResponse{Items: []*pb.OutputItem{line(1, "one"), data(strings.Repeat("€", maxTail)), data("\xe2\x82")}}, "")
	if text := dataText(o.data.bytes); !o.data.cut || len(text) > maxTail || text == "" || strings.Trim(text, "€") != "" {
		t.Errorf("%d bytes that begin with %.20q", len(text), text)
	}
	o.add(&pb.ReadOutputResponse{Restarted: true, Items: []*pb.OutputItem{line(2, "two"), data("\xff<")}}, "attempt %d\n")
	if log, text := string(o.log.bytes), dataText(o.data.bytes); log != "one\nattempt 2\ntwo\n" || !strings.HasPrefix(text, "00000000  ff 3c ") {
		t.Errorf("the log is %q, the data %.50q", log, text)
	}
}

func TestOutputTails_StepRunsAgain_DropOnlyItsData(t *testing.T) {
	data := func(step, text string) *pb.OutputItem {
		return &pb.OutputItem{Step: step, Content: &pb.OutputItem_Data{Data: []byte(text)}}
	}
	var o outputTails
	o.add(&pb.ReadOutputResponse{Items: []*pb.OutputItem{
		data("b", "cut"), data("a", strings.Repeat("x", maxTail)), data("b", "1"), data("a", "x"), data("", "2"),
	}}, "")
	o.add(&pb.ReadOutputResponse{RestartedStep: "a", Items: []*pb.OutputItem{data("a", "3")}}, "")
	o.add(&pb.ReadOutputResponse{RestartedStep: "b", Items: []*pb.OutputItem{data("b", "4")}}, "")
	if got := string(o.data.bytes); got != "234" {
		t.Errorf("the data is %.50q", got)
	}
}
