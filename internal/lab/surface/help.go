package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"reparto/internal/text/parse"
)

// command is a program or a subcommand, as its help describes it.
type command struct {
	name  string // such as "client schedule put"
	flags []flag
}

type flag struct {
	name, shorthand string
	placeholder     string // such as "duration" or "FILE"; empty for a switch
	usage           string // on one line, with the variables and the default
}

var (
	flagLine       = regexp.MustCompile(`^  (?:-(\w), |    )--([\w-]+)(?: (\S+))?(?:\s+(.*))?$`)
	subcommands    = regexp.MustCompile(`\n(?:Available Commands|Commands to .*):\n((?:  .*\n)+)`)
	variableName   = regexp.MustCompile(`\$(REPARTO_\w+)`)
	flagVariables  = regexp.MustCompile(`\[(\$REPARTO_[^\]]+)\](?: \(default (.*)\))?$`)
	namesSomeValue = regexp.MustCompile(`^[A-Z]+$`)
)

// readCommands returns all commands of all programs in a directory.
func readCommands(ctx context.Context, binaries string) (all []command, err error) {
	programs, err := os.ReadDir(binaries)
	if err != nil {
		return nil, err
	}
	var queue []string
	for _, p := range programs {
		queue = append(queue, p.Name())
	}
	for ; len(queue) > 0; queue = queue[1:] {
		help, err := helpOf(ctx, binaries, queue[0])
		if err != nil {
			return nil, err
		}
		all = append(all, command{queue[0], flagsIn(help)})
		for _, m := range subcommands.FindAllStringSubmatch(help, -1) {
			for line := range strings.Lines(m[1]) {
				if name := strings.Fields(line)[0]; name != "help" {
					queue = append(queue, queue[0]+" "+name)
				}
			}
		}
	}
	return all, nil
}

func helpOf(ctx context.Context, binaries, command string) (string, error) {
	words := strings.Fields(command)
	ask := func(flag string) ([]byte, error) {
		return exec.CommandContext(ctx, filepath.Join(binaries, words[0]), append(words[1:], flag)...).Output()
	}
	help, err := ask("--help")
	if err == nil && strings.Contains(string(help), "  --help-all ") {
		help, err = ask("--help-all")
	}
	if err != nil {
		return "", fmt.Errorf("%s --help: %w", command, err)
	}
	return string(help), nil
}

// flagsIn returns the flags in a help text.
func flagsIn(help string) (all []flag) {
	_, help, _ = strings.Cut(help, "Usage:\n")
	open := false // the last flag's usage may continue
	for _, line := range strings.Split(help, "\n") {
		if m := flagLine.FindStringSubmatch(line); m != nil {
			all, open = append(all, flag{name: m[2], shorthand: m[1], placeholder: m[3], usage: m[4]}), true
		} else if open = open && strings.HasPrefix(line, "       "); open {
			all[len(all)-1].usage += " " + strings.TrimSpace(line)
		}
	}
	return all
}

// variables returns the variables that set the flag, its own first.
func (f flag) variables() (names []string) {
	if m := flagVariables.FindStringSubmatch(f.usage); m != nil {
		for _, v := range variableName.FindAllStringSubmatch(m[1], -1) {
			names = append(names, v[1])
		}
	}
	return names
}

// kind returns the type of the flag's value. Placeholders such as FILE and NAME are all text.
func (f flag) kind() string {
	switch p := f.placeholder; {
	case p == "":
		return "switch"
	case p == "N":
		return "int"
	case p == "string", p == "TEXT|@FILE", p != "TIME" && p != "RATE" && namesSomeValue.MatchString(p):
		return "text"
	}
	return f.placeholder
}

// defaultValue returns the default in a form that does not depend on how help formats it.
func (f flag) defaultValue() string {
	m := flagVariables.FindStringSubmatch(f.usage)
	if m == nil || m[2] == "" {
		return "nothing"
	}
	if d, err := parse.Duration(m[2]); err == nil && f.placeholder == "duration" {
		if d == 0 {
			return "nothing"
		}
		return d.String()
	}
	return strings.Trim(m[2], `"[]`)
}

func (c command) facts() []string {
	facts := []string{c.name + " is a command"}
	for _, f := range c.flags {
		name := c.name + " --" + f.name
		for kind := range strings.SplitSeq(strings.Trim(f.kind(), "|"), "|") { // a choice may get more words
			facts = append(facts, name+" takes "+kind)
		}
		facts = append(facts, name+" defaults to "+f.defaultValue())
		if f.shorthand != "" {
			facts = append(facts, name+" is -"+f.shorthand)
		}
		for _, v := range variableName.FindAllStringSubmatch(f.usage, -1) {
			facts = append(facts, name+" reads "+v[1])
		}
	}
	return facts
}
