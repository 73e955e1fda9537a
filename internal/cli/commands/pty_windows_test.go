package commands

import (
	"os"
	"testing"

	"reparto/internal/test/testkit"
)

func openPTY(t *testing.T, _, _ uint16) (keyboard, terminal *os.File) {
	t.Helper()
	testkit.Unix(t, "pseudo-terminals")
	return nil, nil
}
