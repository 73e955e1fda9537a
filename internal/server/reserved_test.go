package server

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

// TestMetrics_ReservedFunction_Scraped: new tasks for the reserved function "_other" are
// refused. Tasks stored by older versions are loaded, counted among the others, and can
// be listed and cancelled.
func TestMetrics_ReservedFunction_Scraped(t *testing.T) {
	store := memory.New()
	earlier, err := dispatch.Open(dispatch.Options{Store: store})
	if err != nil {
		t.Fatal(err)
	}
	for _, function := range []string{"_other", "_x", "fine"} { // earlier versions accepted all of these
		batch := []dispatch.Enqueuing{{Task: task.Task{ID: "t" + function, OwnID: true, Function: function, MaxAttempts: 1, Priority: 3,
			Deadline: time.Now().Add(time.Hour), Durable: &task.Durable{Retention: time.Hour}}}}
		if earlier.Enqueue(t.Context(), batch); batch[0].Err != nil {
			t.Fatal(batch[0].Err)
		}
	}
	earlier.Close()

	var log testkit.Output
	w := watch(t, Options{Dispatch: dispatch.Options{Store: store}, Log: log.Logger(slog.LevelInfo)})
	if !strings.Contains(log.String(), "reserved") || !strings.Contains(log.String(), "count=2") {
		t.Errorf("the log does not say that two stored tasks have reserved names:\n%s", log.String())
	}
	tasks := pb.NewTaskServiceClient(w.conn)
	resp, err := tasks.Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "_other"}, {Function: "fine"}}})
	if err != nil || resp.Results[0].GetError().GetReason() != "FUNCTION" || !strings.Contains(resp.Results[0].Error.Message, "reserved") || resp.Results[1].Error != nil {
		t.Fatalf("Enqueue: %v, %v; want _other to be refused", resp, err)
	}
	if err := w.submit("_other"); status.Code(err) != codes.InvalidArgument {
		t.Fatalf("Submit: %v, want INVALID_ARGUMENT", err)
	}
	w.want(map[string]string{
		`reparto_queued_tasks{function="fine"}`: "2", `reparto_queued_tasks{function="_other"}`: "2", `reparto_queued_tasks{function="_x"}`: "",
		`promhttp_metric_handler_errors_total{cause="gathering"}`: "0",
	})
	list, err := tasks.ListTasks(t.Context(), &pb.ListTasksRequest{Function: "_other"})
	if err != nil || len(list.Tasks) != 1 {
		t.Fatalf("ListTasks: %v, %v", list, err)
	}
	if _, err := tasks.CancelTask(t.Context(), &pb.CancelTaskRequest{TaskId: "t_other"}); err != nil {
		t.Fatal(err)
	}
	w.want(map[string]string{`reparto_queued_tasks{function="_other"}`: "1", `reparto_tasks_finished_total{function="_other",state="CANCELLED"}`: "1"})
}
