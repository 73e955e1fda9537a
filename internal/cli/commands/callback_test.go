package commands

import (
	"regexp"
	"testing"

	"reparto/internal/cli"
)

func TestOnFinish_EnqueueAndRun_PassTheResultOn(t *testing.T) {
	b := startBalancer(t, nil)
	for _, command := range []string{"enqueue", "run"} {
		b.want(t, cli.OK, `.*`, command, "--id", command, "--on-finish", "sum", "--on-finish-metadata", "room=7", "echo", "1,2")
		b.want(t, cli.OK, `1,2\n`, "wait", command)
		_, shown, _ := b.asked(t, "", "get", command)
		callback := regexp.MustCompile(command + `@finish-\w+`).FindString(shown)
		b.want(t, cli.OK, `3\n`, "wait", callback)
		b.want(t, cli.OK, `.*finished-state=SUCCEEDED.*room=7.*`, "get", callback)
	}
}
