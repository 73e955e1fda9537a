package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"reparto/client/admin"
	"reparto/internal/test/testkit"
)

// sdkWorker is crashWorker in another language.
type sdkWorker struct {
	id           string
	need         string // its name in REPARTO_TEST_NEED
	interpreters []string
	probe        []string // arguments that succeed if an interpreter can use the SDK
	script       string
}

var sdkWorkers = []sdkWorker{
	{
		id: "python", need: "grpcio", script: "testdata/crash_worker.py",
		interpreters: []string{"/usr/bin/python3", "python3"},
		probe:        []string{"-c", "import sys, grpc, google.protobuf.internal.builder; assert sys.version_info >= (3, 10)"},
	},
	{
		id: "node", need: "node", script: "testdata/crash_worker.mjs",
		interpreters: []string{"node"},
		probe:        []string{"../../../sdk/typescript/dist/node.js"}, // "npm ci" builds it
	},
}

// interpreter returns the path of the first interpreter that can run the worker.
func (w *sdkWorker) interpreter() (string, error) {
	var problems []error
	for _, name := range w.interpreters {
		cmd := exec.Command(name, w.probe...)
		out, err := cmd.CombinedOutput()
		if err == nil {
			return cmd.Path, nil
		}
		problems = append(problems, fmt.Errorf("%s: %w: %s", name, err, out))
	}
	return "", errors.Join(problems...)
}

// addSDKWorkers starts those of sdkWorkers that can run on this machine, and waits until
// they are registered. Each of the others is a skipped subtest.
func (c *cluster) addSDKWorkers() {
	asker := dialClient(c.t, c.address)
	defer asker.Close()
	for _, w := range sdkWorkers {
		interpreter, err := w.interpreter()
		if err != nil {
			c.t.Run(w.id, func(t *testing.T) { testkit.Missing(t, w.need, err) })
			continue
		}
		c.workers = append(c.workers, supervise(c.t, w.id, func(generation int) *testkit.Process {
			journal := filepath.Join(c.journals, fmt.Sprintf("%s.%d", w.id, generation))
			return start(c.t, interpreter, w.script, c.address, w.id, journal)
		}))
		testkit.Eventually(c.t, "the worker "+w.id+" is registered", func() bool {
			for listed, err := range admin.New(asker).Workers(c.t.Context(), sumFunction) {
				if err == nil && listed.ID == w.id {
					return true
				}
			}
			return false
		})
	}
}

// attemptsByWorker counts the attempts that the workers have started.
func (c *cluster) attemptsByWorker() map[string]int {
	counts := map[string]int{}
	for _, events := range readJournals(c.t, c.journals) {
		for _, e := range events {
			if !e.Ended {
				counts[e.WorkerID]++
			}
		}
	}
	return counts
}
