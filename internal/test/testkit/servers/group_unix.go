//go:build unix

package servers

import (
	"os"
	"syscall"
)

const sigStop, sigCont = syscall.SIGSTOP, syscall.SIGCONT

// inGroup puts a new process into the process group of leader, or into one of its own if
// leader is 0.
func inGroup(leader int) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pgid: leader}
}

// hasEnded reports whether a child has ended, and does not wait for it.
func hasEnded(p *os.Process) bool {
	pid, err := syscall.Wait4(p.Pid, nil, syscall.WNOHANG, nil)
	return pid == p.Pid || err != nil
}
