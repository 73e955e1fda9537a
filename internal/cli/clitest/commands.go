package clitest

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/cli"
	"reparto/internal/text/pagetest"
)

const (
	common    = "Common flags"
	tableHead = "| flag | default | |\n|---|---|---|\n"
)

// Commands compares docs/reference/client.md with the subcommands of root and their flags. With -rewrite it writes the
// page instead. The flags named in commonFlags are described once, at the top.
func Commands(ctx context.Context, t pagetest.T, root *cobra.Command, commonFlags []string) {
	t.Helper()
	// Run completes the tree: the forms of defaults, and the names of variables.
	if code := cli.Run(ctx, root, []string{"--version"}, nil, io.Discard, io.Discard); code != cli.OK {
		t.Fatalf("%s --version exits with %d", root.Name(), code)
	}
	program := root.Name()
	cli.NameAsInstalled(root)
	commands := runnable(root)
	p := &page{sections: map[string]string{}, commonFlags: commonFlags}
	p.index(commands)
	p.common(commands)
	for _, c := range commands {
		p.command(c)
	}
	pagetest.Compare(t, "docs/reference/client.md", "keys:"+program, p.text.String())
}

// runnable returns the commands below c that --help lists and that are no mere groups.
func runnable(c *cobra.Command) (all []*cobra.Command) {
	for _, sub := range c.Commands() {
		if !sub.IsAvailableCommand() {
			continue
		}
		if !sub.HasSubCommands() || sub.HasAvailableLocalFlags() {
			all = append(all, sub)
		}
		all = append(all, runnable(sub)...)
	}
	return all
}

// page describes each flag once. Later commands with the same flag link to that section.
type page struct {
	text        strings.Builder
	sections    map[string]string // the heading above each row
	commonFlags []string
}

func (p *page) printf(format string, args ...any) { fmt.Fprintf(&p.text, format, args...) }

func (p *page) index(commands []*cobra.Command) {
	var links []string
	for _, c := range commands {
		links = append(links, link(strings.TrimPrefix(c.CommandPath(), c.Root().Name()+" "), c.CommandPath()))
	}
	p.printf("%s\n", strings.Join(links, ", "))
}

// common describes the common flags as the first command that has each defines them.
func (p *page) common(commands []*cobra.Command) {
	p.printf("\n## %s\n\nEach command takes these, unless its section says otherwise.\n\n%s", common, tableHead)
	for _, name := range p.commonFlags {
		for _, c := range commands {
			if f := c.Flags().Lookup(name); f != nil {
				p.sections[row(f)] = common
				p.printf("%s", row(f))
				break
			}
		}
	}
}

func (p *page) command(c *cobra.Command) {
	var own string
	var headings []string
	shared := map[string][]string{}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" || f.Name == "help-all" {
			return
		}
		heading, described := p.sections[row(f)]
		if !described {
			p.sections[row(f)] = c.CommandPath()
			own += row(f)
			return
		}
		if !slices.Contains(headings, heading) {
			headings = append(headings, heading)
		}
		shared[heading] = append(shared[heading], "`--"+f.Name+"`")
	})
	p.printf("\n## %s\n\n`%s`: %s.", c.CommandPath(), strings.Replace(c.UseLine(), " [flags]", "", 1), c.Short)
	missing := slices.DeleteFunc(slices.Clone(p.commonFlags), func(name string) bool { return c.Flags().Lookup(name) != nil })
	if len(shared[common]) == 0 {
		p.printf(" The common flags do not apply.")
	} else if len(missing) > 0 {
		p.printf(" It has no `--%s`.", strings.Join(missing, "`, `--"))
	}
	var also []string
	for _, heading := range headings {
		if heading != common {
			also = append(also, strings.Join(shared[heading], ", ")+" as in "+link(heading, heading))
		}
	}
	if len(also) > 0 {
		p.printf(" It takes %s.", strings.Join(also, "; "))
	}
	p.printf("\n")
	if own != "" {
		p.printf("\n%s%s", tableHead, own)
	}
}

func link(text, heading string) string {
	return "[" + text + "](#" + strings.ReplaceAll(strings.ToLower(heading), " ", "-") + ")"
}

// row describes a flag. It names the variable only if that does not follow from the flag's name.
func row(f *pflag.Flag) string {
	placeholder, usage := pflag.UnquoteUsage(f)
	usage = strings.TrimSuffix(usage, " [$REPARTO_"+strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))+"]")
	name := strings.TrimSpace("--" + f.Name + " " + placeholder)
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	def := "`" + f.DefValue + "`"
	if slices.Contains([]string{"", "[]", "0", "0s", "false"}, f.DefValue) { // --help leaves these out too
		def = ""
	}
	cell := strings.NewReplacer("|", `\|`).Replace
	return fmt.Sprintf("| `%s` | %s | %s |\n", cell(name), def, cell(usage))
}
