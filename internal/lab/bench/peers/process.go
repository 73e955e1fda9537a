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

// silence is the time limit for an expected message from a child.
const silence = time.Minute

// expect blocks until the child sends a message of this kind.
func (p *process) expect(kind string, v any) error {
	stuck := time.AfterFunc(silence, func() { _ = p.cmd.Process.Kill() })
	defer stuck.Stop()
	var l line
	if err := p.lines.Decode(&l); err != nil {
		if !stuck.Stop() {
			err = fmt.Errorf("killed after %v", silence)
		}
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

// end kills the child with its descendants, and waits for it. It may be called again.
func (p *process) end() {
	if p == nil || p.cmd.Process == nil || p.cmd.ProcessState != nil {
		return
	}
	_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL)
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

// here returns the directory of this program's source, top the root of the repository. The
// program must run in that directory: with -trimpath, its binary does not know the path.
func here() string {
	dir, _ := os.Getwd() // without it, paths are relative
	return dir
}

func top() string { return filepath.Join(here(), "..", "..", "..", "..") }
