package functions

import (
	"strings"
	"testing"
)

func TestExec_SignalledWhileTheWorkerStops_GivesTheTaskBack(t *testing.T) {
	stopping := make(chan struct{})
	close(stopping)
	cases := map[string]bool{"kill -TERM $$": true, "sh -c 'kill -TERM $$'; exit $?": true, "kill -SEGV $$": false, "exit 3": false}
	if supervising.Load() {
		cases["trap 'exit 1' TERM; kill -TERM $PPID; while :; do sleep 1; done"] = true
	}
	for command, want := range cases {
		_, err := run(t, command, "", ExecOptions{Stopping: stopping})
		if err == nil || strings.Contains(err.Error(), "stopped together with its worker") != want {
			t.Errorf("%s: got %v; want it given back: %v", command, err, want)
		}
	}
}

func TestExec_SignalledAlone_Fails(t *testing.T) {
	t.Parallel()
	_, err := run(t, "kill -TERM $$", "", ExecOptions{Stopping: make(chan struct{})})
	if err == nil || err.Error() != "signal: terminated" {
		t.Errorf("got %v", err)
	}
}
