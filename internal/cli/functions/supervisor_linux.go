package functions

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// This file runs in the supervisor's process.

const (
	prSetChildSubreaper = 36 // linux/prctl.h
	workerSocket        = 3  // the descriptor on which orders come and reports go
)

const (
	// killPause is the first pause between two rounds of killing. It doubles up to
	// maxKillPause.
	killPause, maxKillPause = time.Millisecond, 100 * time.Millisecond
	// futileRounds is the number of consecutive rounds after which the supervisor
	// stops, if it may not signal any of the remaining processes: about 5 s.
	futileRounds = 50
)

// supervise runs the commands that the worker orders, one at a time. When the worker closes its socket or dies, it
// kills all descendants, and returns.
func supervise() (status int) {
	_, _, _ = syscall.Syscall(syscall.SYS_PRCTL, prSetChildSubreaper, 1, 0)
	_ = os.WriteFile("/proc/self/comm", []byte(supervisorName), 0)
	runtime.GOMAXPROCS(1) // further threads would only spin
	conn, err := unixConn(workerSocket)
	if err != nil {
		return 1
	}
	s := &supervision{worker: conn}
	// Catch the signals instead of ignoring them, because the command would inherit
	// ignored signals. Only SIGTERM is passed on. The others come from a terminal or
	// session that ends, and must not end the supervisor.
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGPIPE)
	go func() { // ends with the process
		for each := range signals {
			if each == syscall.SIGTERM {
				s.terminate()
			}
		}
	}()
	from := &rightsReader{conn: conn}
	for orders := gob.NewDecoder(from); ; {
		var o order
		switch err := orders.Decode(&o); {
		case err != nil:
			killAll(os.Getpid(), s.isAlone)
			return 0
		case o.Terminate:
			s.terminate()
		default:
			s.start(o, from.files)
			from.files = nil
		}
	}
}

// rightsReader reads a socket, and collects the files that come with its bytes.
type rightsReader struct {
	conn  *net.UnixConn
	files []*os.File
}

func (r *rightsReader) Read(p []byte) (int, error) {
	control := make([]byte, syscall.CmsgSpace(3*4))
	n, size, _, _, err := r.conn.ReadMsgUnix(p, control)
	if err != nil {
		return 0, err
	}
	messages, err := syscall.ParseSocketControlMessage(control[:size])
	for _, m := range messages {
		fds, _ := syscall.ParseUnixRights(&m) // start notices that files are missing
		for _, fd := range fds {
			r.files = append(r.files, os.NewFile(uintptr(fd), "pipe"))
		}
	}
	return n, err
}

// supervision is the state of a supervisor's process.
type supervision struct {
	worker io.Writer // gets the lines that readEnding reads; if a write fails, the worker has gone

	mu    sync.Mutex
	shell int // the process and the process group of the command; 0 if no descendant is left
}

// start starts a command with these standard files, and closes them, so that only the command holds them open.
func (s *supervision) start(o order, files []*os.File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	if s.shell, err = startShell(o, files); err != nil {
		_, _ = fmt.Fprintf(s.worker, "alone\nfailed %v\n", err)
	} else {
		_, _ = fmt.Fprintf(s.worker, "started %d\n", s.shell)
		go s.reap(s.shell) // ends before the next command, or ends the process
	}
	for _, f := range files {
		_ = f.Close() // it was not written to
	}
}

func startShell(o order, files []*os.File) (pid int, err error) {
	if len(files) != 3 {
		return 0, errors.New("its supervisor has too many open files")
	}
	cmd := &exec.Cmd{
		Path: shellProgram, Args: []string{shellProgram, "-c", o.Command}, Env: o.Env,
		Stdin: files[0], Stdout: files[1], Stderr: files[2], SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	}
	dieWithParent(cmd.SysProcAttr)
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	pid = cmd.Process.Pid
	_ = cmd.Process.Release() // can't fail; reap waits for it
	return pid, nil
}

// reap reports the end of a command. If that has left descendants, it waits for them too, and then ends this process.
func (s *supervision) reap(shell int) {
	var w syscall.WaitStatus
	for pid := 0; pid != shell; {
		pid = waitForChild(&w, 0)
	}
	pid := shell
	for pid > 0 {
		pid = waitForChild(nil, syscall.WNOHANG)
	}
	if pid < 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.shell = 0
		_, _ = fmt.Fprintf(s.worker, "alone\nended %d\n", w)
		return
	}
	_, _ = fmt.Fprintf(s.worker, "ended %d\n", w)
	for waitForChild(nil, 0) > 0 {
	}
	os.Exit(0)
}

// waitForChild returns the ID of a child that has ended, or -1 if there is no child. With WNOHANG, it returns 0 if all
// children still run.
func waitForChild(w *syscall.WaitStatus, options int) (pid int) {
	for {
		pid, err := syscall.Wait4(-1, w, options, nil)
		if !errors.Is(err, syscall.EINTR) {
			return pid
		}
	}
}

// terminate sends SIGTERM to all descendants. Between two commands it does nothing.
func (s *supervision) terminate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shell != 0 {
		_, _ = fmt.Fprintln(s.worker, "signalled")
		terminate(os.Getpid(), s.shell)
	}
}

func (s *supervision) isAlone() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shell == 0
}

// process holds facts about a process from /proc.
type process struct {
	pid, parent, group int
	zombie             bool
}

// terminate sends SIGTERM to all descendants of self, once to each.
func terminate(self, group int) {
	if all := descendants(self); len(all) > 0 {
		grouped := false
		for _, p := range all {
			if grouped = grouped || p.group == group; p.group != group {
				_ = syscall.Kill(p.pid, syscall.SIGTERM) // it may have ended already
			}
		}
		if grouped { // in one call, so that a process that is just starting is not missed
			_ = syscall.Kill(-group, syscall.SIGTERM)
		}
	}
}

// killAll kills the descendants of self in rounds, since they may start new processes
// meanwhile. It returns once isAlone reports that none is left, or if it may not signal
// the remaining ones.
func killAll(self int, isAlone func() bool) {
	pause := killPause
	for futile := 0; futile < futileRounds && !isAlone(); futile++ {
		alive := false
		for _, p := range descendants(self) {
			if p.zombie {
				continue
			}
			alive = true
			if !errors.Is(syscall.Kill(p.pid, syscall.SIGKILL), syscall.EPERM) {
				futile = 0
			}
		}
		if !alive { // a process that has just started may have been missed
			futile = 0
		}
		time.Sleep(pause)
		pause = min(2*pause, maxKillPause)
	}
}

// descendants returns the processes below self, parents before their children.
func descendants(self int) []process {
	children := map[int][]process{}
	proc, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer proc.Close()
	names, _ := proc.Readdirnames(-1)
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			if p, ok := processOf(pid); ok {
				children[p.parent] = append(children[p.parent], p)
			}
		}
	}
	all := children[self]
	for i := 0; i < len(all); i++ {
		all = append(all, children[all[i].pid]...)
	}
	return all
}

// processOf parses /proc/PID/stat: "PID (NAME) STATE PARENT GROUP …". NAME may contain
// any characters.
func processOf(pid int) (p process, ok bool) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return p, false // it has ended
	}
	i := bytes.LastIndexByte(text, ')')
	if i < 0 {
		return p, false
	}
	var state string
	if _, err := fmt.Sscan(string(text[i+1:]), &state, &p.parent, &p.group); err != nil {
		return p, false
	}
	p.pid, p.zombie = pid, state == "Z" || state == "X"
	return p, true
}
