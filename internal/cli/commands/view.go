package commands

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

// minInterval is the least time between two views of --watch and top.
const minInterval = 100 * time.Millisecond

// view has the flags of commands that print tables.
type view struct {
	wide     bool
	cluster  bool
	watch    bool
	interval time.Duration
	width    int // of the terminal; 0: no limit
}

func (v *view) addWideFlag(f *pflag.FlagSet) {
	f.BoolVar(&v.wide, "wide", false, "print all columns and whole texts, even if they are wider than the terminal")
}

func (v *view) addWatchFlags(f *pflag.FlagSet) {
	v.addWideFlag(f)
	f.BoolVar(&v.watch, "watch", false, "print the list again and again, until Ctrl-C")
	f.DurationVar(&v.interval, "interval", 2*time.Second, "the time between two lists of --watch, at least 100ms")
}

func (v *view) check() error {
	if v.watch && v.interval < minInterval {
		return cli.Usagef("--interval is %v; give at least %v", v.interval, minInterval)
	}
	return nil
}

// repeat calls show once, or with --watch until ctx ends. Each view replaces the one before
// on a terminal, and is cut to its height; elsewhere an empty line separates them.
func (c *caller) repeat(ctx context.Context, show func(ctx context.Context) error) error {
	if !c.watch {
		return show(ctx)
	}
	tick := time.NewTicker(c.interval)
	defer tick.Stop()
	for first := true; ; first = false {
		if err := c.showAgain(ctx, first, show); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

func (c *caller) showAgain(ctx context.Context, first bool, show func(ctx context.Context) error) error {
	width, height := cli.TerminalSize(c.out.w)
	if height == 0 || c.asJSON() {
		if !first && !c.asJSON() {
			c.printf("\n")
		}
		return show(ctx)
	}
	c.fitTo(width)
	screen, out, stderr := &bytes.Buffer{}, c.out, c.stderr
	c.out, c.stderr = &watched{w: screen}, screen // notes belong to the view
	err := show(ctx)
	c.out, c.stderr = out, stderr
	if err != nil {
		return err
	}
	drawScreen(c.out, screen.String(), height, first)
	return c.out.failed()
}

// drawScreen replaces the contents of a terminal by text, without flicker.
func drawScreen(to io.Writer, text string, height int, clear bool) {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if most := height - 1; len(lines) > most { // the last line is for the cursor
		lines = append(lines[:most-1:most-1], fmt.Sprintf("… and %d more lines", len(lines)-most+1))
	}
	const home, clearScreen, clearLine, clearBelow = "\x1b[H", "\x1b[2J", "\x1b[K", "\x1b[J"
	start := home
	if clear {
		start = clearScreen + home
	}
	_, _ = io.WriteString(to, start+strings.Join(lines, clearLine+"\n")+clearLine+"\n"+clearBelow) // to keeps the error
}

// fitTo limits tables to a terminal's width; 0: there is no terminal.
func (v *view) fitTo(width int) {
	v.width = width
	if v.wide {
		v.width = 0
	}
}

// withView connects to the balancer and prints a view, or with --watch one after another.
func (c *caller) withView(cmd *cobra.Command, show func(ctx context.Context) error) error {
	return c.with(cmd, func(ctx context.Context) error { return c.repeat(ctx, show) })
}

// table prints rows in columns below their headings. On a terminal, the table is as wide
// as that, unless --wide is given: it lacks empty columns and the less important ones, and
// long texts are cut.
func (c *caller) table(columns []display.Column, rows [][]string) error {
	c.printf("%s", display.Table(columns, rows, c.width))
	return c.out.failed()
}

// fields prints names with their values. On a terminal, long values are wrapped below each
// other.
func (c *caller) fields(all [][2]string) {
	indent := 0
	for _, f := range all {
		indent = max(indent, len(f[0])+display.Gap)
	}
	for _, f := range all {
		c.printf("%-*s%s\n", indent, f[0], display.Wrap(f[1], c.width, indent))
	}
}
