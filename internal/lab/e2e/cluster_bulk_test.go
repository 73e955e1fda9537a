package e2e

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestCancelAll_AwayFromTheHome_SendsFewMessages(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const tasks = 2000
	url := servers.SharedPostgres(t).Database(t)
	home := startNode(t, url, "home", "--lease", "30s")
	home.client("functions", "limits", "f", "--key-order", "strict")
	home.WaitLine("home of a function")
	other := startNode(t, url, "other", "--lease", "30s")
	enqueueDelayed(t, dialClient(t, home.grpc), "t", tasks)

	done, err := dialClient(t, other.grpc).CancelTasks(t.Context(), client.Filter{Function: "f"}, client.BulkOptions{})

	if left := home.info().GetScheduled(); err != nil || done.Changed != tasks || left > 0 {
		t.Fatalf("got %+v, %v, and %d tasks are left", done, err, left)
	}
	db, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close(t.Context()) }()
	var messages int
	err = db.QueryRow(t.Context(), "SELECT last_value FROM reparto.mail_id_seq").Scan(&messages)
	if err != nil || messages > tasks/20 {
		t.Errorf("the balancers have exchanged %d messages: %v", messages, err)
	}
}
