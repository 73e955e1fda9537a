//go:build unix

package compat

import (
	"regexp"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/feature"
)

// sdkApplication is a program on each SDK. Its worker offers LANGUAGE.upper. Its client enqueues a plain job and one
// with options, makes a call, and prints the last two results.
const sdkApplication = "sdks/application"

func TestSDKs_OfTheLastRelease_WorkWithTodaysBalancer(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, s := range sdksIn(releasedSource(t)) {
		t.Run(s.language, func(t *testing.T) {
			t.Parallel()
			b := today(t).startBalancer(t, anyPort, "--http", "", "--store", "memory:")
			s.startProgram(t, b, sdkApplication, "worker")
			b.WaitLine("worker registered")
			c := s.startProgram(t, b, sdkApplication, "client")
			if code := c.Exit(); code != 0 || strings.TrimSpace(c.Stdout()) != "JOB CALL" {
				t.Errorf("the client ends with %d: %s", code, c.Output())
			}
		})
	}
}

func TestSDKs_OfTodayAtTheLastReleasesBalancer_RefuseIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, s := range sdksIn(todaysSource(t)) {
		t.Run(s.language, func(t *testing.T) {
			t.Parallel()
			b := startReleaseWithTask(t, s.language+".upper")
			c := s.startProgram(t, b, sdkApplication, "client")
			wantTooOld(t, c)
			if !strings.Contains(c.Output(), "FEATURE_MISSING") {
				t.Errorf("the client's error lacks its reason: %s", c.Output())
			}
			s.startProgram(t, b, sdkApplication, "worker").WaitLine(regexp.QuoteMeta(feature.TooOld))
			b.wantOnlyUntouchedTask()
		})
	}
}

func TestPrograms_OfTodayAtTheLastReleasesBalancer_RefuseIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startReleaseWithTask(t, "echo")
	b.wantTodaysCommandRefused()
	today(t).start(t, "worker", "--balancer", b.address).WaitLine(regexp.QuoteMeta(feature.TooOld))
	b.wantOnlyUntouchedTask()
}

// startReleaseWithTask starts the last release's balancer, with one queued task of a function.
func startReleaseWithTask(t *testing.T, function string) *balancer {
	t.Helper()
	b := released(t).startBalancer(t, anyPort, "--http", "", "--store", "memory:")
	b.enqueue(operator, &pb.EnqueueTask{TaskId: "waiting", Function: function})
	return b
}

// wantOnlyUntouchedTask checks that no task was stored or taken since startReleaseWithTask.
func (b *balancer) wantOnlyUntouchedTask() {
	b.t.Helper()
	tasks := b.contents().tasks.GetTasks()
	if len(tasks) != 1 || tasks[0].GetState() != queued || len(tasks[0].GetAttempts()) > 0 {
		b.t.Errorf("the balancer has the tasks %v, want one without an attempt", tasks)
	}
	if b.Count("worker registered") > 0 {
		b.t.Error("a worker has registered")
	}
}

func (b *balancer) wantTodaysCommandRefused() {
	b.t.Helper()
	wantTooOld(b.t, today(b.t).start(b.t, "client", "enqueue", "--balancer", b.address, "echo", "x"))
}

// wantTooOld checks that a client fails, and says that the balancers need an upgrade.
func wantTooOld(t *testing.T, client *testkit.Process) {
	t.Helper()
	if code := client.Exit(); code == 0 || !strings.Contains(client.Output(), feature.TooOld) {
		t.Errorf("the client ends with %d, want a refusal: %s", code, client.Output())
	}
}
