// Package systempath lets tests use the programs that every Unix has, such as sh and tar, even if the user's PATH has
// only Go. Importing it adds the system's directories to the end of such a PATH. Servers need them too: PostgreSQL's
// and RabbitMQ's scripts call these programs by name.
//
// The packages surroundings and servers import it, so a test needs no import of its own.
package systempath

import (
	"os"
	"os/exec"
	"runtime"
)

const directories = "/usr/bin:/bin"

// This must happen before TestMain, which may start servers.
func init() {
	if runtime.GOOS == "windows" {
		return
	}
	if _, err := exec.LookPath("sh"); err == nil {
		return
	}
	// Without a C compiler, go test has built all packages without cgo. If the programs that tests build found one,
	// they would compile those packages again.
	_, noCompiler := exec.LookPath("gcc")
	if noCompiler != nil && os.Getenv("CGO_ENABLED") == "" {
		mustSet("CGO_ENABLED", "0")
	}
	path := directories
	if own := os.Getenv("PATH"); own != "" {
		path = own + ":" + directories
	}
	mustSet("PATH", path)
}

func mustSet(name, value string) {
	if err := os.Setenv(name, value); err != nil {
		panic(err)
	}
}
