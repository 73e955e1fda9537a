package testkit

import (
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// recorder is a test that records how it ends.
type recorder struct {
	*testing.T // for the methods that don't end a test
	end        string
}

func (r *recorder) Fatalf(format string, args ...any) { r.stop("failed", format, args) }
func (r *recorder) Skipf(format string, args ...any)  { r.stop("skipped", format, args) }

func (r *recorder) stop(how, format string, args []any) {
	r.end = how + ": " + fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// endOf runs a test and returns how it ended, or "" if it returned.
func endOf(t *testing.T, test func(testing.TB)) string {
	r, done := &recorder{T: t}, make(chan struct{})
	go func() {
		defer close(done)
		test(r)
	}()
	<-done
	return r.end
}

func TestWaits_NothingHappens_FailAfterPatience(t *testing.T) {
	for name, wait := range map[string]func(testing.TB){
		"Eventually": func(t testing.TB) { Eventually(t, "it happens", func() bool { return false }) },
		"Receive":    func(t testing.TB) { Receive(t, "it happens", make(chan int)) },
		"WaitFor":    func(t testing.TB) { new(Output).WaitFor(t, "it happens") },
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			if got := endOf(t, wait); !strings.HasPrefix(got, "failed: not within 1m0s: ") || !strings.Contains(got, "it happens") {
				t.Errorf("%s: the test %s", name, got)
			}
			if took := time.Since(began); took != Patience {
				t.Errorf("%s: it failed after %v", name, took)
			}
		})
	}
}

func TestWaits_ItHappens_Return(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		Eventually(t, "a second has passed", func() bool { return time.Since(began) >= time.Second })
		c := make(chan int, 1)
		time.AfterFunc(time.Second, func() { c <- 7 })
		if got := Receive(t, "a number", c); got != 7 {
			t.Errorf("received %d", got)
		}
		var o Output
		log := o.Logger(slog.LevelInfo)
		log.Debug("hidden")
		time.AfterFunc(time.Second, func() { log.Info("ready", "port", 80) })
		if got := o.WaitFor(t, `ready port=(\d+)`); got[1] != "80" || strings.Contains(o.String(), "hidden") {
			t.Errorf("matched %q in %s", got, &o)
		}
	})
}

func TestMissing_ListedInEnvironment_Fails(t *testing.T) {
	t.Setenv("REPARTO_TEST_NEED", "one,two")
	missing := func(name string) string {
		return endOf(t, func(t testing.TB) { Missing(t, name, errors.New("the reason")) })
	}
	if got := missing("two"); !strings.HasPrefix(got, "failed: ") || !strings.Contains(got, "the reason") {
		t.Errorf("a listed program: the test %s", got)
	}
	if got := missing("three"); !strings.HasPrefix(got, "skipped: SKIPPED: three ") {
		t.Errorf("another program: the test %s", got)
	}
}

func TestProcess_Output_IsReadByLine(t *testing.T) {
	Unix(t, "sh")
	p := Start(t, exec.Command("sh", "-c", "echo one; echo error >&2; echo two; exit 3"))
	if got := p.WaitLine("^t(.*)"); got[1] != "wo" {
		t.Errorf("matched %q", got)
	}
	if code := p.Exit(); code != 3 || p.Stdout() != "one\ntwo\n" || p.Count("o") != 3 {
		t.Errorf("exit code %d, output %q, of that %q on standard output", code, p.Output(), p.Stdout())
	}
	p.WaitLines(3, "o")       // after the end, too
	p.Signal(syscall.SIGTERM) // has no effect
}

func TestProcess_EndsWithoutTheLine_FailsAtOnce(t *testing.T) {
	Unix(t, "sh")
	got := endOf(t, func(t testing.TB) { Start(t, exec.Command("echo", "one")).WaitLine("two") })
	if !strings.HasPrefix(got, "failed: ") || !strings.Contains(got, "ended") {
		t.Errorf("the test %s", got)
	}
}

func TestProcess_Kill_EndsChildren(t *testing.T) {
	Unix(t, "sh")
	p := Start(t, exec.Command("sh", "-c", "sleep 3600 & echo started; wait"))
	p.WaitLine("started")
	p.Kill() // returns only after the child has closed its output
	if code := p.Exit(); code != -1 {
		t.Errorf("exit code %d", code)
	}
}
