package testkit

import (
	"flag"
	"os"
	"strconv"
	"testing"

	"reparto/internal/host/heap"
)

// Scale returns long if REPARTO_TEST_LONG is 1, and usual otherwise. It chooses the number of
// rounds, the size or the faults of a test, so that "go test ./..." stays quick. Call it in the
// test function itself: that is how .ci/scale finds the tests to run in their long form.
func Scale[V any](usual, long V) V {
	if longForm() {
		return long
	}
	return usual
}

// Long marks a test that takes about a second or more, or runs whole programs. It runs if
// REPARTO_TEST_LONG is 1 or the flag -run selects it, and is skipped otherwise. Call it in the
// test function itself: that is how .ci/long finds the test.
func Long(t testing.TB) {
	t.Helper()
	leaveTo(t, ".ci/long")
}

// BeforeRelease is like Long, for a test that a landing does not need, such as one with a program that takes
// minutes to build. Call it in the test function itself: that is how .ci/scale finds the test.
func BeforeRelease(t testing.TB) {
	t.Helper()
	leaveTo(t, ".ci/scale")
}

func leaveTo(t testing.TB, stage string) {
	t.Helper()
	Slow(t)
	if !longForm() && flag.Lookup("test.run").Value.String() == "" {
		t.Skipf("SKIPPED: %s runs this test; to run it now, name it with -run", stage)
	}
}

func longForm() bool { return os.Getenv("REPARTO_TEST_LONG") == "1" }

// Overlap lets n parallel tests run at once, however few processors there are. It suits tests
// that mostly wait. Call it in TestMain; the flag -parallel has precedence.
func Overlap(n int) {
	if err := flag.Set("test.parallel", strconv.Itoa(n)); err != nil {
		panic(err)
	}
}

// CollectRarely makes the tests collect garbage as rarely as the programs do. Benchmarks keep
// Go's default. Call it last before m.Run.
func CollectRarely() {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		heap.TuneGC()
	}
}
