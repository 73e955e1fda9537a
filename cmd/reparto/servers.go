package main

import (
	"slices"

	"github.com/spf13/cobra"

	"reparto/internal/cli"
	"reparto/internal/program/adapter"
	"reparto/internal/program/amqp"
	"reparto/internal/program/balancer"
	"reparto/internal/program/outbox"
)

// server is a program that this file holds beside the command line.
type server struct {
	name    string
	summary string // its line in "reparto --help"
	main    func() // reads os.Args, and ends the process
}

var servers = []server{
	{"adapter", adapter.Summary, adapter.Main},
	{"amqp", amqp.Summary, amqp.Main},
	{"balancer", balancer.Summary, balancer.Main},
	{"outbox", outbox.Summary, outbox.Main},
}

// choose returns the server that a process's arguments name, and the arguments with which it would have been started
// under its own name. The server is nil if the arguments are for the command line.
func choose(args []string) (*server, []string) {
	for i, s := range servers {
		if cli.IsFileOf(s.name, args[0]) {
			return &servers[i], args
		}
	}
	words := args[1:]
	var before, after []string
	switch {
	case len(words) > 1 && words[0] == "help":
		words, after = words[1:], []string{"--help"}
	case len(words) > 2 && isCompletion(words[0]): // the last word is the one to complete
		words, before = words[1:], words[:1]
	}
	for i, s := range servers {
		if len(words) > 0 && words[0] == s.name {
			return &servers[i], slices.Concat([]string{"reparto-" + s.name}, before, words[1:], after)
		}
	}
	return nil, args
}

func isCompletion(word string) bool {
	return word == cobra.ShellCompRequestCmd || word == cobra.ShellCompNoDescRequestCmd
}
