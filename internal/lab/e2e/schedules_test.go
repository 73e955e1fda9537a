package e2e

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/schedules"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// schedule runs "client schedule", whose output must match a regular expression.
func (b *balancer) schedule(line string, code int, want string) {
	b.t.Helper()
	p := start(b.t, "client", strings.Fields("schedule "+line+" --connect-timeout 1m --balancer "+b.grpc)...)
	if got := p.Exit(); got != code || !regexp.MustCompile(want).MatchString(p.Output()) {
		b.t.Fatalf("client schedule %s: exit code %d, %s; want %d, %s", line, got, p.Output(), code, want)
	}
}

// awaitTicks waits for n more runs of the schedule tick, which runs each second. It checks that
// each second has its task, and that no tick has met an existing one.
func (b *balancer) awaitTicks(n time.Duration) {
	t := b.t
	t.Helper()
	c := client.New(dial(t, b.grpc))
	defer c.Close()
	until := time.Now().Truncate(time.Second).Add(n * time.Second)
	var s schedules.Info
	testkit.Eventually(t, "the schedule has run", func() bool {
		s, _ = schedules.New(c).Get(t.Context(), "tick") // it may not exist yet
		return len(s.Runs) > 0 && !s.Runs[0].Time.Before(until)
	})
	if slices.ContainsFunc(s.Runs, func(r schedules.Run) bool { return r.Status != schedules.Enqueued }) {
		t.Fatalf("runs: %+v", s.Runs)
	}
	want := s.Runs[0].Time
	for task, err := range c.List(t.Context(), client.Filter{Function: "tick"}) {
		id := "tick@" + want.Format(time.RFC3339)
		if err != nil || task.ID < id {
			t.Fatalf("got %s, %v; want %s", task.ID, err, id)
		}
		if task.ID == id {
			want = want.Add(-time.Second)
		}
	}
	if !want.Before(s.Runs[len(s.Runs)-1].Time) {
		t.Fatalf("the task of %v is missing", want)
	}
}

func TestSchedules_TwoBalancersAndOneIsKilled_EnqueueEachTickOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	patient := []string{"--lease", "1m", "--store-limit", "1m"}
	a, b := startNode(t, url, "a", patient...), startNode(t, url, "b", patient...)
	a.schedule("put tick --every 1s --function tick --overlap allow --catch-up all", cli.OK, "next run")
	for _, order := range [][2]*balancer{{a, b}, {b, a}} {
		x, y := order[0], order[1]
		x.schedule("put s --cron @daily --end 2020-01-01 --function idle --if-version -1", cli.OK, "s: ended")
		y.schedule("pause s", cli.OK, "paused")
		x.schedule("list", cli.OK, `(?s)s +idle.*paused.*tick`)
		y.schedule("resume s", cli.OK, "ended")
		x.schedule("trigger s", cli.OK, "s@")
		y.schedule("trigger s", cli.Failed, "no outcome yet")
		y.schedule("backfill s --from 2019-12-30", cli.OK, "3 ticks")
		x.schedule("get s", cli.OK, "waiting +3 runs")
		y.schedule("delete s", cli.OK, "deleted")
	}
	b.awaitTicks(2)
	a.Kill()
	b.awaitTicks(2)
}

func TestSchedules_FromAFile_SurviveKillAndBackupAndFollowChanges(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	write := func(text string) {
		if err := os.WriteFile(in("s.yaml"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("schedules:\n  tick: {every: 1s, overlap: allow, catch_up: all, task: {function: tick}}")
	if out, code := run(t, "balancer", "--schedules", in("s.yaml"), "--print-config"); code != cli.OK || !strings.Contains(out, "tick: {every: 1s") {
		t.Errorf("--print-config: exit code %d, %s", code, out)
	}
	b := startBalancer(t, "--schedules", in("s.yaml"), "--store", "file:"+in("1"), "--store-limit", "1m")
	b.schedule("put api --cron @daily --function idle --payload kept", cli.OK, "next run")
	b.awaitTicks(1)
	b.Kill()
	var archive []byte
	for _, args := range [][]string{{"export", in("1")}, {"import", in("2")}, {"copy", "file:" + in("2"), "file:" + in("3")}} {
		cmd := exec.CommandContext(t.Context(), binaries.Path(t, "client"), append([]string{"store"}, args...)...)
		cmd.Stdin, cmd.Stderr = bytes.NewReader(archive), t.Output()
		var err error
		if archive, err = cmd.Output(); err != nil {
			t.Fatal(args, err)
		}
	}
	b = startBalancer(t, "--schedules", in("s.yaml"), "--store", "file:"+in("3"), "--store-limit", "1m", "--http", "127.0.0.1:0")
	write("schedules: {tick: {cron: 61 * * * *}}")
	b.WaitLine(`can't be used.*minute at position 1`)
	b.awaitTicks(2)
	wantScheduleMetrics(t, b.WaitLine(`listening for HTTP.*?(127\.0\.0\.1:\d+)`)[1])
	for _, line := range []string{"pause tick", "resume tick", "delete tick", "put tick --every 1h --function f"} {
		b.schedule(line, cli.Failed, "change it there")
	}
	if _, code := run(t, "balancer", "--schedules", in("s.yaml"), "--print-config"); code != cli.Usage {
		t.Errorf("--print-config of an invalid file: exit code %d", code)
	}
	write("schedules: {}")
	b.WaitLine("no longer in the file")
	b.schedule("get tick", cli.Failed, "no such schedule")
	b.schedule("get api", cli.OK, "kept")
	if b.Signal(syscall.SIGTERM); b.Exit() != cli.OK {
		t.Error(b.Output())
	}
}

func wantScheduleMetrics(t *testing.T, address string) {
	t.Helper()
	want := regexp.MustCompile(`(?s)schedule_next_timestamp_seconds{schedule="tick"} \d.*schedule_runs_total{schedule="tick"} [1-9]`)
	defer http.DefaultClient.CloseIdleConnections()
	testkit.Eventually(t, "the metrics have the schedule", func() bool {
		resp, err := http.Get("http://" + address + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		return err == nil && want.Match(text)
	})
}
