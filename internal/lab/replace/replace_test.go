//go:build unix

package replace

import (
	"syscall"
	"testing"
	"time"

	"reparto/internal/test/testkit"
)

// endless is a drain timeout that is longer than any test. A test that uses it fails if a process waits for that
// timeout.
const endless = time.Hour

func (s *site) wantRestarts(long int, begin setUp) {
	s.Helper()
	got := s.measure(begin(s))
	if got.longRestarted != long || got.shortRestarted != 0 {
		s.Errorf("%d long and %d short jobs have started again, want %d and 0", got.longRestarted, got.shortRestarted, long)
	}
}

func TestReplace_OneAddress_WaitsForNoJobAndRestartsNone(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := &site{TB: t, languages: allLanguages(t), drainTimeout: endless}
	s.wantRestarts(0, withBacklog(testkit.Scale(3000, 100_000), lone("--one-address")))
}

func TestReplace_Outbox_EachRowStartsOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := &site{TB: t, languages: onlyGo(), drainTimeout: endless, flags: []string{"--outbox"}}
	s.wantRestarts(0, lone("--one-address"))
}

func TestDrain_BalancerWaitsForLongJobs_ClientsGoOnAtTheNext(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := &site{TB: t, languages: allLanguages(t), drainTimeout: endless}
	old, startNext := s.startLone()
	s.beginLongJobs()
	startNext()
	old.Signal(syscall.SIGTERM)
	old.WaitLine("stopping")
	s.awaitEnqueues()
	if old.Count("msg=stopped") > 0 {
		t.Fatal("the old balancer has not waited for its jobs")
	}
	s.finishLongJobs()
	s.awaitShortJobs()
}

func TestDeploy_JobsOutlastTheDrain_RestartAsTheManualSays(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		begin    setUp
		restarts int
	}{
		"a directory":    {inDirectory, 0},
		"one balancer":   {lone(), 0},
		"behind a proxy": {behindProxy, 0},
		"scaled down":    {scaledDown("--claim-window", "2s", "--lease", "6s"), longJobs},
		"embedded":       {embedded, longJobs},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &site{TB: t, languages: onlyGo(), drainTimeout: 2 * time.Second}
			s.wantRestarts(c.restarts, c.begin)
		})
	}
}

func TestRoll_BalancerReturnsUnderItsName_NoJobRestartsInAnySDK(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, begin := range map[string]setUp{"own workers": several(), "workers of the other": handedOver} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &site{TB: t, languages: allLanguages(t), drainTimeout: 2 * time.Second}
			s.flags = []string{"--lease", "1m"} // a busy machine may start the balancer slowly
			s.wantRestarts(0, begin)
		})
	}
}

// BenchmarkDeploy replaces one balancer in each iteration, with the default timeouts. It reports the longest gaps
// between enqueues and between job starts, how many jobs had to start again, and how many long jobs ran in all.
func BenchmarkDeploy(b *testing.B) {
	for _, c := range []struct {
		name  string
		begin setUp
	}{
		{"directory", inDirectory},
		{"one-address", lone("--one-address")},
		{"one-address-backlog", withBacklog(100_000, lone("--one-address"))},
		{"lone", lone()},
		{"several", several()},
		{"linked", several("--link", "store")},
		{"handed-over", handedOver},
		{"scaled-down", scaledDown()},
		{"embedded", embedded},
	} {
		b.Run(c.name, func(b *testing.B) {
			var enqueuePause, startPause time.Duration
			var restarted, long int
			for b.Loop() {
				s := &site{TB: b, languages: allLanguages(b), drainTimeout: 30 * time.Second}
				got := s.measure(c.begin(s))
				s.stopApplication()
				enqueuePause, startPause = max(enqueuePause, got.enqueuePause), max(startPause, got.startPause)
				restarted += got.longRestarted + got.shortRestarted
				long += len(s.long)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(enqueuePause.Seconds(), "s-without-enqueue")
			b.ReportMetric(startPause.Seconds(), "s-without-start")
			b.ReportMetric(float64(restarted), "restarted-jobs")
			b.ReportMetric(float64(long), "long-jobs")
		})
	}
}
