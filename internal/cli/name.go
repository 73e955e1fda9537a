package cli

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// installedNames are the names under which make install puts the commands on the PATH.
var installedNames = map[string]string{
	"client": "reparto", "balancer": "reparto-balancer", "worker": "reparto-worker", "adapter": "reparto-adapter",
	"amqp": "reparto-amqp", "outbox": "reparto-outbox",
}

// isInstalled reports whether a program has one of the installed names, or a similar one.
func isInstalled(program string) (name string, is bool) {
	name = strings.TrimSuffix(filepath.Base(program), ".exe")
	return name, name == "reparto" || strings.HasPrefix(name, "reparto-")
}

// IsFileOf reports whether the program reparto runs a server, such as "balancer", if its file has this path. The image
// has the plain names, and a user may keep a copy such as reparto-balancer-0.13.
func IsFileOf(server, path string) bool {
	name := strings.ToLower(filepath.Base(path)) // Windows passes the name as it was typed
	name = strings.TrimSuffix(name, ".exe")
	return name == server || strings.HasPrefix(name, "reparto-"+server)
}

// NameAsInstalled gives a command and its texts the names that the manual uses.
func NameAsInstalled(root *cobra.Command) { useInstalledName(root, installedNames[root.Name()]) }

// useInstalledName names root as the program that runs, if that was installed under a name
// such as reparto-balancer: in messages, help, examples, manual pages and completions. Other
// commands in these texts get their installed names too. Messages that a command prints
// itself take the name from cobra.Command.Root.
func useInstalledName(root *cobra.Command, program string) {
	name, is := isInstalled(program)
	if !is {
		return
	}
	old := root.Name()
	names := maps.Clone(installedNames)
	names[old] = name
	rename := commandRenamer(names)
	root.Use = name + strings.TrimPrefix(root.Use, old)
	everyCommand(root, func(c *cobra.Command) {
		rename(&c.Short)
		rename(&c.Long)
		rename(&c.Example)
		c.Flags().VisitAll(func(f *pflag.Flag) { rename(&f.Usage) })
	})
}

// commandRenamer returns a function that gives commands their new names where a text shows a command line: at the
// beginning of an indented line, or after a variable, a pipe, $( or a quote. A URL such as
// amqp://localhost is no command line.
func commandRenamer(names map[string]string) func(text *string) {
	old := strings.Join(slices.Collect(maps.Keys(names)), "|")
	called := regexp.MustCompile(`(^ +(?:[A-Z_]+=\S+ )?|\| |\$\(|['"])(` + old + `)(\W|$)`)
	rename := func(call string) string {
		if strings.HasSuffix(call, ":") {
			return call
		}
		parts := called.FindStringSubmatch(call)
		return parts[1] + names[parts[2]] + parts[3]
	}
	return func(text *string) {
		var renamed strings.Builder
		for line := range strings.Lines(*text) {
			if mayShowCommand(line, names) {
				line = called.ReplaceAllStringFunc(line, rename)
			}
			renamed.WriteString(line)
		}
		*text = renamed.String()
	}
}

// mayShowCommand spares most lines the regular expression, which would take a fifth of the time of a command's start.
func mayShowCommand(line string, names map[string]string) bool {
	if line[0] != ' ' && !strings.ContainsAny(line, `|$'"`) {
		return false
	}
	for name := range names {
		if strings.Contains(line, name) {
			return true
		}
	}
	return false
}

// advice finds commands that errors of other packages recommend, such as "client store
// export".
var advice = regexp.MustCompile(`"client (answer|cancel|delete|doctor|get|list|nodes|retry|schedule|send|store|token|tree|wait|workers)\b`)

// installedAdvice names the client in an error as it was installed with this program.
func installedAdvice(text, program string) string {
	if _, is := isInstalled(program); !is {
		return text
	}
	return advice.ReplaceAllString(text, `"`+installedNames["client"]+" $1")
}

// Advice is for a text of the balancer that may recommend a command, which it names as this program was installed.
func Advice(text string) string { return installedAdvice(text, os.Args[0]) }
