package main

import (
	"path"
	"path/filepath"
	"slices"
)

// The Go packages that a release compiles.
const (
	mainCommand     = "./cmd/reparto"
	workerCommand   = "./cmd/worker"
	demoCommand     = "./cmd/demo"
	launcherCommand = "./internal/tools/release/launcher"
)

// programs lists the commands that are files of their own in an archive.
var programs = []string{mainCommand, workerCommand, demoCommand}

// servers lists the first arguments with which reparto runs a server. Each server also has a name of its own, such as
// reparto-balancer, which is a link to reparto or a launcher.
var servers = []string{"adapter", "amqp", "balancer", "outbox"}

// installedName returns the name that a command or a server has in an archive, and after make install.
func installedName(command string) string {
	if command == mainCommand {
		return "reparto"
	}
	return "reparto-" + path.Base(command)
}

// executable returns the name of a program's file on a system.
func executable(name, goos string) string {
	if goos == "windows" {
		return name + ".exe"
	}
	return name
}

// target is a platform whose programs are compiled.
type target struct {
	goos, goarch string
	dir          string // has the compiled commands, under their installed names
	cgo          bool   // the programs may need the C library of the machine that has built them
}

// fileName returns the name of the file of a command or a server.
func (t target) fileName(command string) string {
	return executable(installedName(command), t.goos)
}

// compiled returns the path of a compiled command.
func (t target) compiled(command string) string {
	return filepath.Join(t.dir, t.fileName(command))
}

// addPrograms adds commands and servers to a directory of an archive. A server is a copy of the launcher.
func (t target) addPrograms(a *archive, dir string, commands []string) error {
	for _, command := range commands {
		source := command
		if slices.Contains(servers, command) {
			source = launcherCommand
		}
		if err := a.add(t.compiled(source), path.Join(dir, t.fileName(command)), 0o755); err != nil {
			return err
		}
	}
	return nil
}

// addAllPrograms adds the programs and the servers' names to the target's archive. In a tar file the names are hard
// links, which still work after a user has moved or copied only one. ZIP has no links.
func (t target) addAllPrograms(a *archive) error {
	if t.goos == "windows" {
		return t.addPrograms(a, "", slices.Concat(programs, servers))
	}
	for _, server := range servers {
		a.addLink(t.fileName(mainCommand), t.fileName(server), 0o755)
	}
	return t.addPrograms(a, "", programs)
}
