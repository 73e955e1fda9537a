package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// process is a child process that ends with its parent.
type process struct {
	name  string
	cmd   *exec.Cmd
	in    io.WriteCloser // only for a process in a role
	lines *json.Decoder  // only for a process in a role
}

// command prepares a child in its own process group, so that an interrupt at the
// terminal reaches it only through its parent.
func command(dir string, env []string, name string, args ...string) *process {
	p := &process{name: filepath.Base(name), cmd: exec.Command(name, args...)}
	p.cmd.Dir = dir
	p.cmd.Env = append(os.Environ(), env...)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	return p
}

// spawn starts a program and writes its output to a file.
func spawn(dir string, env []string, name string, args ...string) (*process, error) {
	log, err := os.Create(filepath.Join(dir, filepath.Base(name)+".log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p := command(dir, env, name, args...)
	p.cmd.Stdout, p.cmd.Stderr = log, log
	return p, p.cmd.Start()
}

// speaking starts a program that sends messages on its standard output.
func speaking(dir string, env []string, name string, args ...string) (*process, error) {
	p := command(dir, env, name, args...)
	p.cmd.Stderr = os.Stderr
	in, err := p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.in, p.lines = in, json.NewDecoder(out)
	return p, p.cmd.Start()
}

// role starts this program again in a role.
func role(dir string, c config) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	raw, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	p, err := speaking(dir, []string{roleVariable + "=" + string(raw)}, self)
	if err != nil {
		return nil, err
	}
	p.name = c.Role + " " + c.Kind
	return p, nil
}

// startWorker starts this program in a worker's role, and waits until it is ready.
func startWorker(dir string, c config) (*process, error) {
	p, err := role(dir, c)
	if err != nil {
		return nil, err
	}
	if err := p.expect("ready", nil); err != nil {
		p.end()
		return nil, err
	}
	return p, nil
}

// silence is the time limit for an expected message from a child.
const silence = time.Minute

// expect blocks until the child sends a message of this kind.
func (p *process) expect(kind string, v any) error {
	stuck := time.AfterFunc(silence, func() { _ = p.cmd.Process.Kill() })
	defer stuck.Stop()
	var l line
	if err := p.lines.Decode(&l); err != nil {
		return fmt.Errorf("%s: no word of %q: %w", p.name, kind, err)
	}
	if l.Kind != kind {
		return fmt.Errorf("%s: said %q (%s), not %q", p.name, l.Kind, l.Value, kind)
	}
	if v == nil {
		return nil
	}
	return json.Unmarshal(l.Value, v)
}

// end ends the child with its descendants, and waits for it.
func (p *process) end() {
	if p == nil || p.cmd.Process == nil {
		return
	}
	if p.in != nil {
		_ = p.in.Close()
	}
	_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGTERM)
	slow := time.AfterFunc(20*time.Second, func() { _ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) })
	defer slow.Stop()
	_ = p.cmd.Wait() // its exit status has no meaning after the signal
}

// dialled waits until a server listens at the address.
func dialled(ctx context.Context, address string) error {
	limit, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		c, err := (&net.Dialer{}).DialContext(limit, "tcp", address)
		if err == nil {
			return c.Close()
		}
		select {
		case <-limit.Done():
			return fmt.Errorf("nothing listens on %s: %w", address, err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

var builds = map[string]string{} // by package; used only by the main goroutine

// built builds a program once and returns its path. For package bench it builds the
// test binary, which contains the relay.
func built(pkg string) (string, error) {
	if to := builds[pkg]; to != "" {
		return to, nil
	}
	to := cached(filepath.Base(strings.TrimSuffix(pkg, "/v2")))
	cmd := exec.Command("go", "build", "-o", to, pkg)
	if pkg == benchmarks {
		cmd = exec.Command("go", "test", "-c", "-o", to, pkg)
	}
	cmd.Dir = here()
	if strings.HasPrefix(pkg, "reparto/") { // with the versions in the main module
		cmd.Dir = top()
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	builds[pkg] = to
	return to, nil
}

// benchmarks is the package with the relay without logic and its raw workers.
const benchmarks = "reparto/internal/bench"

// here returns the directory of this program's source, top the root of the repository. The
// program must run in that directory: with -trimpath, its binary does not know the path.
func here() string {
	dir, _ := os.Getwd() // without it, paths are relative
	return dir
}

func top() string { return filepath.Join(here(), "..", "..", "..") }
