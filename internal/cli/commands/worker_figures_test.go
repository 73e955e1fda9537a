package commands

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/charmbracelet/x/ansi"

	"reparto/client/admin"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/grpconly"
	"reparto/worker"
)

// startWithFailingWorker returns a balancer whose worker w1 is failing with this message, beside a healthy worker.
func startWithFailingWorker(t *testing.T, message string) *balancer {
	t.Helper()
	b := &balancer{address: grpconly.Start(t, "127.0.0.1:0", dispatch.Options{Store: memory.New()}).Address}
	conn := testkit.Dial(t, b.address)
	for id, err := range map[string]error{"w1": errors.New(message), "w2": nil} {
		testkit.Background(t, func(ctx context.Context) error {
			handlers := worker.Handlers{"resize": func(context.Context, worker.Task) ([]byte, error) { return nil, err }}
			return worker.Run(ctx, conn, handlers, worker.Options{ID: id})
		})
		b.await(t, id+" ", "workers")
	}
	b.want(t, cli.OK, `.*\nok    pools +no function is overloaded, and no worker is failing\n.*`, "doctor", "--largest", "-1")
	for range 20 {
		b.asked(t, "", "submit", "resize", "x")
	}
	return b
}

func TestDoctor_FailingWorker_WarnsWithItsError(t *testing.T) {
	b := startWithFailingWorker(t, "the disk is full")
	warning := `.*\nwarn  pools +w1 is failing[^\n]*HANDLER_ERROR: the disk is full\. Do: [^\n]*"\w+ drain w1 --balancer \S+".*`
	b.want(t, cli.OK, warning, "doctor", "--largest", "-1")
}

func TestPoolViews_ControlCharactersInAnError_DoNotReachTheTerminal(t *testing.T) {
	const controls = "\x1b\a\r\u009b\u202e"
	b := startWithFailingWorker(t, "full"+controls+"[2J\nok    forged")
	for _, args := range []string{
		"doctor --largest -1", "doctor --largest -1 --output json", "workers", "workers --wide", "workers --output json",
	} {
		out := b.want(t, cli.OK, `.*full.*`, strings.Fields(args)...)
		if strings.ContainsAny(out, controls) || strings.Contains(out, "\nok    forged") {
			t.Errorf("%s prints %q", args, out)
		}
	}
}

func TestWorkers_FailingWorkerInATerminal_ShowsItsError(t *testing.T) {
	b := startWithFailingWorker(t, "no space left on the device /var/cache/pictures")
	for _, columns := range []uint16{80, 120} {
		out := inTerminalOf(t, columns, "workers", "--balancer", b.address)
		if !regexp.MustCompile(`(?m)^w1 .* failing .*% +\d+ +- +\d+s ago: no spa`).MatchString(out) {
			t.Errorf("%d columns:\n%s", columns, out)
		}
	}
}

func TestWorkerColumns_BusyPool_FitAndKeepWhatShowsTheOddWorker(t *testing.T) {
	pod := func(name string, figures admin.WorkerFigures) admin.Worker {
		figures.Function = "images.resize-and-crop"
		return admin.Worker{
			ID: "images-7d9f8b6c5d-" + name, Address: "10.244.113.207:53412", Slots: 64, FreeSlots: 12, Done: 1234567,
			Connected: 26 * time.Hour, LastHeard: 120 * time.Millisecond, Functions: []string{figures.Function, "images.scan"},
			Recent: []admin.WorkerFigures{figures},
		}
	}
	slow := pod("slow1", admin.WorkerFigures{Share: 0.1, RunTime: 2 * time.Second, TimesMedian: 10, Concern: admin.ConcernSlow})
	failing := pod("fails", admin.WorkerFigures{Share: 0.02, Errors: 7, Concern: admin.ConcernFailing, LastError: &admin.RecentError{
		Reason: "HANDLER_ERROR", Message: "no space left on the device /var/cache/pictures", Ago: 3200 * time.Millisecond,
	}})
	failing.Failing = []string{"images.resize-and-crop"}
	workers := []admin.Worker{pod("good1", admin.WorkerFigures{Share: 0.88, RunTime: 200 * time.Millisecond}), slow, failing}

	for width, parts := range map[int][]string{
		80:  {slow.ID, "88%", "2s(10x)", "failing"},
		120: {slow.ID, "88%", "2s(10x)", "failing", "3s ago: no space left on", "10.244.113.207", " OF "},
	} {
		c := &caller{}
		c.width = width
		var rows [][]string
		for _, w := range workers {
			rows = append(rows, c.workerRow(w))
		}
		table := display.Table(c.workerColumns(), rows, width)
		isTooWide := slices.ContainsFunc(strings.Split(table, "\n"), func(line string) bool { return ansi.StringWidth(line) > width })
		lacksAPart := slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(table, part) })
		if isTooWide || lacksAPart {
			t.Errorf("want %q within %d columns:\n%s", parts, width, table)
		}
	}
}
