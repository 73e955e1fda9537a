package smallfile

import (
	"io/fs"
	"log/slog"
	"os"
	"runtime"

	"reparto/internal/text/shell"
)

const (
	othersRead  fs.FileMode = 0o004
	othersWrite fs.FileMode = 0o002
)

// CheckSecret logs a warning if every user of the machine can read or change a file
// that holds a secret, such as a token or a key. It ignores an empty name, pipes and
// devices, and does nothing on Windows, where files have no such mode.
func CheckSecret(log *slog.Logger, name string) {
	check(log, name, othersRead|othersWrite, "every user of this machine can use the secret in a file", "chmod o=")
}

// CheckTrusted logs a warning if every user of the machine can change a file that
// controls access, such as a list of principals or a CA. Others may read it.
func CheckTrusted(log *slog.Logger, name string) {
	check(log, name, othersWrite, "every user of this machine can change a file that grants access", "chmod o-w")
}

func check(log *slog.Logger, name string, forbidden fs.FileMode, problem, command string) {
	if name == "" || runtime.GOOS == "windows" {
		return
	}
	info, err := os.Stat(name) // the code that reads the file reports the error
	if err == nil && info.Mode().IsRegular() && info.Mode()&forbidden != 0 {
		log.Warn(problem, "file", name, "mode", info.Mode().String(), "remedy", command+" "+shell.Word(name))
	}
}
