package main

import (
	"testing"

	"reparto/internal/cli/clitest"
	"reparto/internal/cli/commands"
)

func TestFlags_Documentation_ListsAll(t *testing.T) {
	clitest.Commands(t.Context(), t, commands.New(), []string{
		"balancer", "connect-timeout", "tls", "tls-ca", "tls-cert", "tls-key", "tls-server-name", "token-file", "insecure", "output",
	})
}

func TestFlags_TaskPrefix_IsNotUsed(t *testing.T) { clitest.NoTaskFlags(t, commands.New()) }
