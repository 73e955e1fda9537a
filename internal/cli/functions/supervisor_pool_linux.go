package functions

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"errors"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"
)

// maxIdle is how long a supervisor waits for another command. Starting one costs several times as much as a short
// command, and an idle one holds a few megabytes.
const maxIdle = 10 * time.Second

// order is a message from the worker to a supervisor.
type order struct {
	// Terminate sends SIGTERM to the processes of the running command. Any other order starts a command, and comes with
	// the descriptors of its standard input, output and error.
	Terminate bool
	Command   string
	Env       []string
}

// supervisor is the worker's handle of a supervisor's process, which runs one command at a time.
type supervisor struct {
	process *exec.Cmd
	conn    *net.UnixConn  // the end of the orders makes the supervisor kill all its descendants, and exit
	reports *bufio.Scanner // reads conn; see readEnding
	encoder *gob.Encoder   // writes to encoded
	encoded bytes.Buffer
	expiry  *time.Timer // runs while the supervisor is idle
}

// startSupervisor starts a supervisor, which the caller must close. Nil as env is the environment of this process.
func startSupervisor(env []string) (*supervisor, error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socketpair", err)
	}
	its := os.NewFile(uintptr(fds[1]), "worker")
	defer its.Close()
	conn, err := unixConn(fds[0])
	if err != nil {
		return nil, err
	}
	s := &supervisor{conn: conn, reports: bufio.NewScanner(conn)}
	s.encoder = gob.NewEncoder(&s.encoded)
	s.process = &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{supervisorName}, Env: env, ExtraFiles: []*os.File{its},
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	}
	if err := s.process.Start(); err != nil {
		_ = conn.Close() // nothing was written
		return nil, err
	}
	return s, nil
}

// unixConn takes over the descriptor of a socket. No program that this process starts inherits the result.
func unixConn(fd int) (*net.UnixConn, error) {
	file := os.NewFile(uintptr(fd), "socket")
	defer file.Close()
	conn, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	unix, ok := conn.(*net.UnixConn)
	if !ok {
		return nil, errors.Join(errors.New("the supervisor's socket is no Unix socket"), conn.Close())
	}
	return unix, nil
}

// send sends an order, together with copies of the files. After an error, the order has no effect.
func (s *supervisor) send(o order, files ...*os.File) error {
	defer s.encoded.Reset()
	if err := s.encoder.Encode(o); err != nil {
		return err
	}
	var rights []byte
	if len(files) > 0 {
		fds := make([]int, len(files))
		for i, f := range files {
			fds[i] = int(f.Fd())
		}
		rights = syscall.UnixRights(fds...)
	}
	n, _, err := s.conn.WriteMsgUnix(s.encoded.Bytes(), rights, nil)
	if err == nil && n < s.encoded.Len() {
		_, err = s.conn.Write(s.encoded.Bytes()[n:])
	}
	return err
}

// close makes the supervisor kill all its descendants, and waits for its end.
func (s *supervisor) close() {
	_ = s.conn.Close()   // the supervisor sees the end in any case
	_ = s.process.Wait() // its own status has no meaning
}

// supervisorPool has the supervisors that have neither a command nor any other descendant. They end after maxIdle, or
// together with this program.
type supervisorPool struct {
	mu   sync.Mutex
	idle []*supervisor // the last one has been idle for the shortest time
}

var supervisors supervisorPool

// start passes a command to an idle supervisor, or else to a new one with the environment env. The caller must close
// that supervisor, or put it back.
func (p *supervisorPool) start(o order, files []*os.File, env []string) (*supervisor, error) {
	for {
		s := p.take()
		isNew := s == nil
		if isNew {
			var err error
			if s, err = startSupervisor(env); err != nil {
				return nil, err
			}
		}
		err := s.send(o, files...)
		if err == nil {
			return s, nil
		}
		s.close() // it may have been killed while it was idle
		if isNew {
			return nil, err
		}
	}
}

// take returns nil if no supervisor is idle.
func (p *supervisorPool) take() *supervisor {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	last := len(p.idle) - 1
	s := p.idle[last]
	p.idle = slices.Delete(p.idle, last, last+1)
	s.expiry.Stop()
	return s
}

// put keeps a supervisor for another command.
func (p *supervisorPool) put(s *supervisor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, s)
	s.expiry = time.AfterFunc(maxIdle, func() { p.expire(s) })
}

// expire closes a supervisor, unless it has just been taken.
func (p *supervisorPool) expire(s *supervisor) {
	p.mu.Lock()
	i := slices.Index(p.idle, s)
	if i >= 0 {
		p.idle = slices.Delete(p.idle, i, i+1)
	}
	p.mu.Unlock()
	if i >= 0 {
		s.close()
	}
}
