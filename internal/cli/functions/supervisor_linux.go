package functions

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
	"time"
)

// This file runs in the supervisor's process.

const (
	prSetChildSubreaper = 36 // linux/prctl.h
	controlFile         = 3  // read end of a pipe that the worker holds open
	statusFile          = 4  // receives lines for the worker; see readEnding
)

const (
	// killPause is the first pause between two rounds of killing. It doubles up to
	// maxKillPause.
	killPause, maxKillPause = time.Millisecond, 100 * time.Millisecond
	// futileRounds is the number of consecutive rounds after which the supervisor
	// stops, if it may not signal any of the remaining processes: about 5 s.
	futileRounds = 50
)

// supervise runs a command and returns when it and all its descendants have ended.
func supervise(command string) (status int) {
	runtime.LockOSThread() // Pdeathsig is tied to the thread
	_, _, _ = syscall.Syscall(syscall.SYS_PRCTL, prSetChildSubreaper, 1, 0)
	_ = os.WriteFile("/proc/self/comm", []byte(supervisorName), 0)
	syscall.CloseOnExec(controlFile)
	syscall.CloseOnExec(statusFile)
	control, report := os.NewFile(controlFile, "control"), os.NewFile(statusFile, "status")
	// Catch the signals instead of ignoring them, because the command would inherit
	// ignored signals. Only SIGTERM is passed on. The others come from a terminal or
	// session that ends, and must not end the supervisor.
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGPIPE)

	shell, err := syscall.ForkExec(shellProgram, []string{shellProgram, "-c", command}, &syscall.ProcAttr{
		Env: os.Environ(), Files: []uintptr{0, 1, 2},
		Sys: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	})
	if err != nil {
		_, _ = fmt.Fprintf(report, "failed %s: %v\n", shellProgram, err) // if it fails, the worker has gone
		return 1
	}
	_, _ = fmt.Fprintf(report, "started %d\n", shell)
	closeOutput()
	self := os.Getpid()
	go func() {
		_, _ = io.Copy(io.Discard, control) // ends when the worker closes the pipe or dies
		killAll(self)
		os.Exit(1)
	}()
	go func() {
		for s := range signals {
			if s == syscall.SIGTERM {
				_, _ = fmt.Fprintln(report, "signalled") // fails if the command has ended
				terminate(self, shell)
			}
		}
	}()
	for {
		var w syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &w, 0, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil: // ECHILD: no descendant is left
			return 0
		case pid == shell:
			_, _ = fmt.Fprintf(report, "ended %d\n", w)
			_ = report.Close()
		}
	}
}

// closeOutput closes the supervisor's copies of the standard files, so that only the
// command holds them open.
func closeOutput() {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return
	}
	for fd := range 3 {
		_ = syscall.Dup3(int(null.Fd()), fd, 0) // can't fail
	}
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
// meanwhile. When none is left, supervise ends this process. killAll returns only if it
// may not signal the remaining ones.
func killAll(self int) {
	pause := killPause
	for futile := 0; futile < futileRounds; futile++ {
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
