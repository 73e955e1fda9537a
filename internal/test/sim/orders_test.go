package sim

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

var (
	onlyScenes  = flag.String("sim.scenes", ".", "a regular expression for the tests that TestScenes_ runs")
	sceneOrders = flag.String("sim.orders", "", "the orders in which TestScenes_ runs each test, such as 3 or 1-100")
)

// This test looks for races. It runs the other tests of the package, including the long ones, once for each seed in
// -sim.orders. Each seed makes the scheduler interleave the goroutines differently.
func TestScenes_InExactOrders_Pass(t *testing.T) {
	if *sceneOrders == "" {
		t.Skip("SKIPPED: make scenes and .ci/seeds run this test")
	}
	if !isExact() {
		t.Fatal("exact orders need the overlay of internal/lab/tools/exact: use make scenes")
	}
	orders, err := parseRange(*sceneOrders)
	if err != nil {
		t.Fatalf("-sim.orders: %v", err)
	}
	form := testkit.Scale("", " REPARTO_TEST_LONG=1")
	for _, name := range sceneNames(t) {
		for _, order := range orders {
			t.Run(fmt.Sprintf("%s/order=%d", name, order), func(t *testing.T) {
				output, err := runApart(t.Context(), t, name, fmt.Sprintf("-sim.exact=%s.%d", name, order))
				if err != nil {
					failWithReplay(t, fmt.Sprintf("scenes RUN=%s ORDERS=%d%s", name, order, form), string(output))
				}
				if len(output) > 0 {
					t.Logf("%s", output)
				}
			})
		}
	}
}

// sceneNames returns the tests that -sim.scenes selects.
func sceneNames(t *testing.T) []string {
	list, err := exec.CommandContext(t.Context(), os.Args[0], "-test.list="+*onlyScenes).CombinedOutput()
	if err != nil {
		t.Fatalf("list the tests: %v: %s", err, list)
	}
	startsProcesses := func(name string) bool { return name == seedsTest || name == t.Name() }
	names := slices.DeleteFunc(strings.Fields(string(list)), startsProcesses)
	if len(names) == 0 {
		t.Fatalf("-sim.scenes %q: no test has such a name", *onlyScenes)
	}
	return names
}
