package main

import (
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

const programName = "reparto.exe"

// become runs the program as a child, since Windows has no exec, and returns its exit code.
func become(program string, args []string) (int, error) {
	if err := endChildrenAtExit(); err != nil {
		return 0, fmt.Errorf("create a job for %s: %w", program, err)
	}
	// The console also sends Ctrl-C and its other events to the child, which then needs time to stop.
	signal.Notify(make(chan os.Signal, 1), os.Interrupt, syscall.SIGTERM)
	child, err := os.StartProcess(program, args, &os.ProcAttr{Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}})
	if err != nil {
		return 0, err
	}
	state, err := child.Wait()
	return state.ExitCode(), err
}

// endChildrenAtExit makes Windows end this process's later children when this process ends, also if it is killed.
// Windows does that when the last handle of a job closes, so the handle stays open.
func endChildrenAtExit() error {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return err
	}
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	var pinned runtime.Pinner // the call takes the address as a number
	pinned.Pin(&limits)
	defer pinned.Unpin()
	_, err = windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	if err != nil {
		return err
	}
	return windows.AssignProcessToJobObject(job, windows.CurrentProcess())
}
