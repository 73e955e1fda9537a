package warn

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "reparto/gen/reparto/v1"
)

func TestEnqueued_EachState_WarnsOnlyOfAnEarlierTaskWithoutSuccess(t *testing.T) {
	var out strings.Builder
	l := Log{To: slog.New(slog.NewTextHandler(&out, nil))}
	for state, name := range pb.TaskState_name {
		l.Enqueued("new", &pb.Enqueued{State: pb.TaskState(state)})
		l.Enqueued(name, &pb.Enqueued{State: pb.TaskState(state), Existed: true})
	}
	for text, want := range map[string]int{"\n": 3, "state=FAILED": 1, "state=CANCELLED": 1, "state=EXPIRED": 1} {
		if strings.Count(out.String(), text) != want {
			t.Errorf("want %q %d times in:\n%s", text, want, &out)
		}
	}
}

func TestLog_Flood_IsBoundedAndHidesNoLaterFunction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		l := Log{To: slog.New(slog.NewTextHandler(&out, nil))}
		for minute := range 30 {
			out.Reset()
			for i := range 200 {
				l.NothingDeleted("same", fmt.Sprint(i))
				l.NothingDeleted(fmt.Sprint(minute, "/", i), "")
			}
			lines, hasSame := strings.Count(out.String(), "\n"), strings.Contains(out.String(), "function=same")
			if lines != 10 || hasSame != (minute%10 == 0) || len(l.written) > 100 {
				t.Fatalf("minute %d, with %d entries:\n%s", minute, len(l.written), &out)
			}
			<-time.After(time.Minute)
		}
	})
}
