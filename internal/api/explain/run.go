package explain

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/text/shell"
)

func explainSuspension(r *task.Record) string {
	switch wakes, untimed := !r.NeverDue(), r.Run().UntimedWaits() != 0; {
	case untimed && wakes:
		return fmt.Sprintf("It holds no slot, and continues at %s at the latest.", clock(r.Due))
	case r.AwaitsChildren() && r.Durable.DefaultTTL:
		return "It holds no slot, and its time to live is extended while it waits."
	case untimed:
		return fmt.Sprintf("It holds no slot, and expires at %s.", clock(r.Deadline))
	case wakes:
		return fmt.Sprintf("It sleeps until %s, and holds no slot.", clock(r.Due))
	}
	return fmt.Sprintf("It sleeps for longer than its time to live, so it expires at %s.", clock(r.Deadline))
}

// explainRun adds what concerns the signals of a task, and clean-ups.
func (s *Explainer) explainRun(ctx context.Context, resp *pb.ExplainTaskResponse, r *task.Record) error {
	awaited, err := s.AwaitedSignals(ctx, r)
	if len(awaited) > 0 {
		resp.Explanation = fmt.Sprintf(`It waits for the signal %s: send it with %s. `,
			strings.Join(awaited, " or "), shell.Command("send", []string{r.ID, awaited[0], "VALUE"})) + resp.Explanation
	}
	if unread := r.Run().Inbox.Unread; unread > 0 {
		resp.Explanation += fmt.Sprintf(" Signals that its handler has not taken: %d%s.", unread, s.unreadNames(ctx, r))
	}
	if r.Run().Parent.CleanUp && r.Waiting() {
		resp.Explanation += " It is a clean-up, and runs only if its parent ends without success."
	}
	if err != nil {
		return err
	}
	repair, err := s.explainRepair(ctx, r)
	if err != nil {
		return s.Failed(err)
	}
	resp.Explanation += repair
	return nil
}

// unreadNames continues a sentence with the names of a task's unread signals, which show a misspelling. It is
// empty if that would take a large read.
func (s *Explainer) unreadNames(ctx context.Context, r *task.Record) string {
	const smallRun, listed = 1 << 20, 5
	if r.Run().SavedBytes() > smallRun {
		return ""
	}
	saves, err := s.Backend.StoredSaves(ctx, task.SaveNotes(r.ID), 0)
	if err != nil {
		return "" // the explanation is right without the names
	}
	var names []string
	for i, taker := range saves.Takers() {
		if name := strconv.Quote(saves.Signals[i].Name); taker < 0 && len(names) < listed && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return ", named " + strings.Join(names, ", ")
}
