package testkit

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Process is a running program and what it has printed. Its methods may be called
// concurrently, but those that wait can end the test, so call them only from the test's
// own goroutine.
type Process struct {
	Cmd *exec.Cmd
	// Done is closed when the process has ended and its output is complete.
	Done <-chan struct{}

	t     testing.TB
	ended time.Time // set before Done is closed

	mu     sync.Mutex
	stdout strings.Builder
	lines  []string      // standard output and standard error, in order of arrival
	arrive chan struct{} // closed and replaced at each line
}

// Start starts a program in a process group of its own. It kills the group when the program
// or the test ends. If the test has failed, it logs the output. On Windows it kills only the program.
func Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	cmd.SysProcAttr = ownGroup()
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	p := &Process{Cmd: cmd, Done: done, t: t, arrive: make(chan struct{})}
	var reading sync.WaitGroup
	reading.Go(func() { p.read(stdout, true) })
	reading.Go(func() { p.read(stderr, false) })
	go func() {
		reading.Wait()
		_ = cmd.Wait() // the exit code is in cmd.ProcessState
		p.ended = time.Now()
		p.killGroup() // now, because the system may soon give its ID to another group
		close(done)
	}()
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%s printed:\n%.100000s", cmd, p.Output())
		}
	})
	return p
}

func (p *Process) read(from io.Reader, stdout bool) {
	lines := bufio.NewReader(from)
	for {
		line, err := lines.ReadString('\n')
		if line != "" {
			p.add(line, stdout)
		}
		if err != nil {
			return
		}
	}
}

func (p *Process) add(line string, stdout bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if stdout {
		p.stdout.WriteString(line)
	}
	p.lines = append(p.lines, strings.TrimSuffix(line, "\n"))
	close(p.arrive)
	p.arrive = make(chan struct{})
}

// Output returns what the process has printed on standard output and standard error.
func (p *Process) Output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.lines, "\n")
}

// Stdout returns what the process has printed on standard output.
func (p *Process) Stdout() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stdout.String()
}

// WaitLine waits for a line that matches the regular expression, and returns the match
// and its groups. It fails the test after Patience, or if the process ends without such
// a line.
func (p *Process) WaitLine(pattern string) []string {
	p.t.Helper()
	return p.WaitLines(1, pattern)
}

// WaitLines waits until n lines match, and returns the match and the groups of the last.
// Otherwise it is like WaitLine.
func (p *Process) WaitLines(n int, pattern string) []string {
	p.t.Helper()
	re := regexp.MustCompile(pattern)
	limit := time.NewTimer(Patience)
	defer limit.Stop()
	for seen := 0; ; {
		ended := p.hasEnded() // before its last lines are read
		p.mu.Lock()
		lines, arrive := p.lines[seen:], p.arrive
		seen = len(p.lines)
		p.mu.Unlock()
		for _, line := range lines {
			if groups := re.FindStringSubmatch(line); groups != nil {
				if n--; n == 0 {
					return groups
				}
			}
		}
		if ended {
			p.t.Fatalf("%s ended, and %d lines that match %q are missing", p.Cmd.Path, n, pattern)
		}
		select {
		case <-arrive:
		case <-p.Done:
		case <-limit.C:
			p.t.Fatalf("not within %v: %s prints %d more lines that match %q", Patience, p.Cmd.Path, n, pattern)
		}
	}
}

// Count returns the number of lines that match the regular expression.
func (p *Process) Count(pattern string) (n int) {
	re := regexp.MustCompile(pattern)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, line := range p.lines {
		if re.MatchString(line) {
			n++
		}
	}
	return n
}

func (p *Process) hasEnded() bool {
	select {
	case <-p.Done:
		return true
	default:
		return false
	}
}

// Signal sends a signal to the process, unless it has ended. On Windows, each signal but SIGKILL skips the test.
func (p *Process) Signal(s syscall.Signal) {
	p.t.Helper()
	if s == syscall.SIGKILL && !IsUnix {
		p.Kill()
		return
	}
	Unix(p.t, "signals")
	if err := p.Cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		p.t.Errorf("signal %v to %s: %v", s, p.Cmd.Path, err)
	}
}

// Exit waits for the end of the process, and returns its exit code, or -1 if a signal
// ended it. It fails the test after Patience.
func (p *Process) Exit() int {
	p.t.Helper()
	Receive(p.t, p.Cmd.Path+" ends", p.Done)
	return p.Cmd.ProcessState.ExitCode()
}

// Ended returns the time at which the end was noticed. Call it only after Done is
// closed.
func (p *Process) Ended() time.Time { return p.ended }

// Kill kills the process and its children, and waits for their end.
func (p *Process) Kill() {
	if !p.hasEnded() {
		p.killGroup()
	}
	<-p.Done
}
