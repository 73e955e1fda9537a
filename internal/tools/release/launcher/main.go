// Launcher stands for a link to the program reparto, in the packages that can't hold links: wheels, npm packages and
// the archives for Windows. A package has a copy of the launcher under each server's name, such as reparto-balancer.
// The launcher starts the file reparto of its own directory under that name, and reparto chooses the server by the name.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// notStarted is the exit code of a shell that has not found a command.
const notStarted = 127

func main() {
	code, err := launch()
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", filepath.Base(os.Args[0]), err)
		code = notStarted
	}
	os.Exit(code)
}

// launch runs reparto with this process's arguments, and returns its exit code.
func launch() (int, error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	self, err = resolve(self) // npm, pipx and uv link to a command from another directory
	if err != nil {
		return 0, err
	}
	program := filepath.Join(filepath.Dir(self), programName)
	if err := checkProgram(program, self); err != nil {
		return 0, fmt.Errorf("this launcher needs the program %s: %w: copy that program from the same package", program, err)
	}
	return become(program, append([]string{self}, os.Args[1:]...))
}

// resolve follows symbolic links. Windows can't do that on some drives, so the path of a plain file is left as it is.
func resolve(path string) (string, error) {
	info, err := os.Lstat(path)
	if err != nil || info.Mode()&os.ModeSymlink == 0 {
		return path, err
	}
	return filepath.EvalSymlinks(path)
}

// checkProgram fails if the program is missing, or is a launcher, which would start itself without end.
func checkProgram(program, self string) error {
	found, err := os.Stat(program)
	if err != nil {
		return errors.Unwrap(err) // the caller names the path
	}
	launcher, err := os.Stat(self)
	if err != nil {
		return err
	}
	if os.SameFile(found, launcher) {
		return errors.New("that file is the launcher itself")
	}
	return nil
}
