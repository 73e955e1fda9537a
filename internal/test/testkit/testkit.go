// Package testkit holds what the tests of several packages need: waits with a time
// limit, logs, other programs, and registered workers. Only tests import it.
//
// Other packages for tests are securetest (certificates), storetest (stores), clitest
// (flags of commands) and freeport.
package testkit

import (
	"testing"
	"time"

	"reparto/internal/test/testkit/freeport"
	_ "reparto/internal/test/testkit/surroundings" // the same on every machine
)

// Patience is the time limit of every wait. It is far longer than any wait should take,
// so only a failing test reaches it.
const Patience = time.Minute

// Eventually waits until a condition is true, and fails the test after Patience. The
// text says what should be true: "the worker is registered". Call it from the test's own
// goroutine.
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	began := time.Now()
	for pause := 100 * time.Microsecond; !holds(); pause *= 2 {
		left := Patience - time.Since(began)
		if left <= 0 {
			t.Fatalf("not within %v: %s", Patience, what)
		}
		// A condition may cost a query or a process, so a long wait tests it less often.
		pause = min(pause, 5*time.Millisecond+time.Since(began)/10, 100*time.Millisecond)
		time.Sleep(min(pause, left))
	}
}

// Receive returns the next value from a channel, and fails the test after Patience. For a
// closed channel it returns the zero value. Call it from the test's own goroutine.
func Receive[V any](t testing.TB, what string, from <-chan V) (v V) {
	t.Helper()
	limit := time.NewTimer(Patience)
	defer limit.Stop()
	select {
	case v = <-from:
	case <-limit.C:
		t.Fatalf("not within %v: %s", Patience, what)
	}
	return v
}

// FreePort returns an address of 127.0.0.1 for a program that the test starts; see
// freeport.Find. A server in the test's own process should listen on port 0 instead.
func FreePort(t testing.TB) string {
	t.Helper()
	address, err := freeport.Find()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// Slow marks a test that takes seconds, at least with the race detector. It is skipped with -short,
// and so by .ci/race: use it for tests of size or cost, not of concurrency.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("SKIPPED: it takes seconds, and -short is set")
	}
}
