// Package systempath lets tests use the programs that every Unix has, such as sh and tar, even if the user's PATH has
// only Go. Importing it adds the system's directories to the end of such a PATH. Servers need them too: PostgreSQL's
// and RabbitMQ's scripts call these programs by name.
//
// The packages testkit and servers import it, so a test needs no import of its own.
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
	path := directories
	if own := os.Getenv("PATH"); own != "" {
		path = own + ":" + directories
	}
	if err := os.Setenv("PATH", path); err != nil {
		panic(err)
	}
}
