package adapter

import (
	"fmt"
	"testing"

	"reparto/internal/test/testkit/oldbalancer"
	"reparto/internal/wire/feature"
)

func TestAdapter_OldBalancer_TellsClientsWhyUntilTheUpgrade(t *testing.T) {
	t.Parallel()
	old := oldbalancer.Start(t, startBalancer(t, true))
	_, stderr, _ := start(t, "--balancer", old.Address)
	conn := dial(t, stderr.WaitFor(t, `msg="listening for clients" address=(\S+)`)[1])
	want := fmt.Sprintf("RESULT|t1|ERROR: the balancer at %s %s (FEATURE_MISSING)", old.Address, feature.TooOld)
	if got := ask(t, conn, "TASK|t1|1,2"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	old.Upgrade()
	if got := ask(t, conn, "TASK|t2|1,2"); got != "RESULT|t2|3" {
		t.Errorf("after the upgrade: got %q", got)
	}
}
