//go:build unix

package surroundings

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
)

// restartWithout runs this binary again in the same process, if it has to lose any of these variables.
func restartWithout(patterns []string) {
	all := os.Environ()
	rest := slices.DeleteFunc(slices.Clone(all), func(variable string) bool {
		return matches(nameOf(variable), patterns) && !userKeeps(nameOf(variable))
	})
	self, err := os.Executable()
	if err == nil && len(rest) < len(all) {
		_ = syscall.Exec(self, os.Args, rest) // it fails under an emulator; the tests can still run
	}
}

// resetProcess resets what a process inherits beside its variables.
func resetProcess() error {
	syscall.Umask(0o022)

	// A child inherits that a signal is ignored, as under nohup or after & in a script, but it gets the default for a
	// signal that is caught. Go catches the other signals by itself. The tests still survive these two.
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}

	// Go has raised the soft limit for this process. Children get it only if it is set explicitly.
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return err
	}
	files.Cur = min(files.Cur, mostOpenFiles)
	return syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files)
}

// mostOpenFiles is an upper bound, since Erlang and HAProxy reserve memory for every file that they may open.
const mostOpenFiles = 1 << 16
