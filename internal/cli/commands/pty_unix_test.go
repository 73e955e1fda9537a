//go:build unix

package commands

import (
	"os"
	"testing"

	"github.com/creack/pty"
)

func openPTY(t *testing.T, columns, rows uint16) (keyboard, terminal *os.File) {
	t.Helper()
	keyboard, terminal, err := pty.Open()
	if err != nil {
		t.Skipf("SKIPPED: there are no pseudo-terminals here: %v", err)
	}
	if err := pty.Setsize(keyboard, &pty.Winsize{Rows: rows, Cols: columns}); err != nil {
		t.Fatal(err)
	}
	return keyboard, terminal
}
