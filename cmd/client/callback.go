package main

import (
	"github.com/spf13/pflag"

	"reparto/client"
	"reparto/internal/cli"
)

func addCallbackFlags(s *pflag.FlagSet, c *client.Callback) {
	s.StringVar(&c.Function, "on-finish", "", "enqueue a task for this `FUNCTION` with each outcome; its payload is the result")
	s.Var((*cli.Pairs)(&c.Metadata), "on-finish-metadata", "sent to the worker of --on-finish; may be repeated")
}
