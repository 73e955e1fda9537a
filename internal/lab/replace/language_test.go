//go:build unix

package replace

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/test/testkit"
)

// A language is the test application in one SDK's language: its command, and the processes that were started from it.
type language struct {
	name      string
	command   []string
	processes []*testkit.Process
}

func onlyGo() []*language { return []*language{{name: "go", command: []string{os.Args[0]}}} }

// allLanguages returns the test application in Go, Python and TypeScript. It skips the test if an SDK can't run.
func allLanguages(t testing.TB) []*language {
	t.Helper()
	python := []string{"env", "PYTHONPATH=../../../sdk/python", "/usr/bin/python3"}
	for need, probe := range map[string][]string{
		"grpcio": slices.Concat(python, []string{"-c", "import grpc, reparto"}),
		"node":   {"node", "../../../sdk/typescript/dist/node.js"}, // "npm ci" builds this file
	} {
		if out, err := exec.CommandContext(t.Context(), probe[0], probe[1:]...).CombinedOutput(); err != nil {
			testkit.Missing(t, need, fmt.Errorf("%w: %s", err, out))
		}
	}
	return append(onlyGo(),
		&language{name: "python", command: append(python, "testdata/application.py")},
		&language{name: "typescript", command: []string{"node", "testdata/application.mjs"}})
}

func (l *language) start(t testing.TB, args ...string) *testkit.Process {
	t.Helper()
	p := testkit.Start(t, exec.CommandContext(t.Context(), l.command[0], slices.Concat(l.command[1:], args)...))
	l.processes = append(l.processes, p)
	return p
}

type eventKind string

const (
	enqueued     eventKind = "enqueued" // the client has enqueued a short job
	shortStarted eventKind = "short"
	longStarted  eventKind = "long"
)

type event struct {
	taskID string
	at     time.Time
}

// events returns the events of one kind that the processes have printed, sorted by time.
func (l *language) events(kind eventKind) (all []event) {
	for _, p := range l.processes {
		for line := range strings.Lines(p.Stdout()) {
			var id string
			var ms int64
			if _, err := fmt.Sscanf(line, string(kind)+" %s %d", &id, &ms); err == nil {
				all = append(all, event{id, time.UnixMilli(ms)})
			}
		}
	}
	slices.SortFunc(all, func(a, b event) int { return a.at.Compare(b.at) })
	return all
}

// longestPause returns the longest gap between two consecutive events. Only gaps that end after the given time count.
func longestPause(events []event, after time.Time) (longest time.Duration) {
	for i := 1; i < len(events); i++ {
		if events[i].at.After(after) {
			longest = max(longest, events[i].at.Sub(events[i-1].at))
		}
	}
	return longest
}

// timesOf groups the times of the events by task ID.
func timesOf(events []event) map[string][]time.Time {
	times := map[string][]time.Time{}
	for _, e := range events {
		times[e.taskID] = append(times[e.taskID], e.at)
	}
	return times
}

// repeated returns how many tasks occur more than once in the events, such as jobs that started twice.
func repeated(events []event) (tasks int) {
	for _, times := range timesOf(events) {
		if len(times) > 1 {
			tasks++
		}
	}
	return tasks
}
