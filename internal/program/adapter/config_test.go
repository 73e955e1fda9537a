package adapter

import (
	"testing"

	"reparto/internal/cli"
	"reparto/internal/cli/clitest"
)

func TestFlags_Documentation_ListsAll(t *testing.T) {
	clitest.Keys(t, newCommand(), cli.LogReloadable)
}

func TestFlags_Names_LeaveTaskVariablesFree(t *testing.T) { clitest.NoTaskFlags(t, newCommand()) }
