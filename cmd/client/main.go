// Command client submits tasks and operates a balancer from the command line.
package main

import (
	"os"

	"reparto/internal/cli"
	"reparto/internal/cli/commands"
)

func main() { os.Exit(cli.Main(commands.Run)) }
