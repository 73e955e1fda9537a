package runs

import (
	"fmt"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
)

// child adds a child of "chat" that is enqueued at one second, and has succeeded at the next.
func (b *balancer) child(name, function string, at int) {
	t := b.add(name, function, Succeeded)
	t.ParentId, t.ChildName, t.EnqueueTime, t.FinishTime = "chat", name, second(at), second(at+1)
}

func TestOutline_Conversation_FoldsOnlyWhatWasStartedTogether(t *testing.T) {
	for _, turns := range []int{7, 700} {
		b := &balancer{}
		chat := b.add("chat", "chat", Running)
		chat.HasSaves = true
		var want []string
		for turn := range turns {
			b.child(fmt.Sprint("ask", turn), "model", 4*turn)
			for i := range 5 {
				b.child(fmt.Sprint("t", turn, "-", i), "tool", 4*turn+2)
			}
			want = append(want, fmt.Sprintf("ask%d tool[{SUCCEEDED 5}](t%d-0)", turn, turn))
		}
		o := b.outline(t, chat, Folding{})
		last := strings.Join(want[max(0, turns-lastBatches/2):], " ") + ")"
		if got := text(o.Rows); !strings.HasSuffix(got, last) || o.Omitted > 0 || len(o.Rows[0].Rows) > lastBatches+2 {
			t.Errorf("%d turns, %d tasks omitted: %s", turns, o.Omitted, got)
		}
	}
}

func TestOutline_FanOutInParts_HasOneRow(t *testing.T) {
	b := &balancer{}
	chat := b.add("chat", "chat", Running)
	chat.HasSaves = true
	for i := range 90 {
		b.child(fmt.Sprint("p", i), "ocr", 2*(i/30))
	}
	if got := text(b.outline(t, chat, Folding{}).Rows); got != "chat(ocr[{SUCCEEDED 90}](p0))" {
		t.Error(got)
	}
}

func TestNames_StepsAndChildren_AreInTheirOrder(t *testing.T) {
	b := &balancer{}
	chat := b.add("chat", "chat", Failed)
	chat.HasSaves, chat.Failure = true, &pb.Failure{Step: "mail"}
	for i, name := range []string{"reserve", "pay~retry/1", "pay"} {
		chat.Steps = append(chat.Steps, &pb.TaskStep{Name: name, StartTime: second(10 * i)})
	}
	b.child("check", "f", 5)
	b.child("ship", "f", 25)
	run, err := Read(t.Context(), b, chat, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(run.Names(), " "); got != "reserve check pay ship mail" {
		t.Error(got)
	}
}
