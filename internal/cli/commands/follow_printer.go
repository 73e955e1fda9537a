package commands

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/charmbracelet/x/ansi"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/cli/functions"
)

// outputPrinter prints the items of a task's output. Errors of standard error can't be reported,
// and c.out keeps its own.
type outputPrinter struct {
	c       *caller
	options client.OutputOptions
	lines   io.Writer // for log lines and progress
	// terminal is set if standard output is one, and bars if progress is drawn as a bar.
	terminal, bars bool
	// omitsEnd is set if the caller prints the task itself.
	omitsEnd bool

	hasData bool
	digest  hash.Hash // of the last attempt's data
	midLine bool      // the data so far does not end with a line break
	partial []byte    // an incomplete character that the terminal has not got yet
	bar     string    // the latest progress
	drawn   bool      // bar is on the terminal's last line
}

func newOutputPrinter(c *caller, o client.OutputOptions) *outputPrinter {
	p := &outputPrinter{c: c, options: o, lines: c.stderr, terminal: display.IsTerminal(c.out.w), digest: sha256.New()}
	if len(o.Kinds) > 0 && !slices.Contains(o.Kinds, client.OutputData) {
		p.lines = c.out
	} else { // the program at the end of a pipe may print on the same terminal
		p.bars = o.Follow && display.IsTerminal(c.stderrFile) && !display.IsPipe(c.out.w)
	}
	return p
}

// read prints the output of a task, and returns the task if it has its outcome.
func (p *outputPrinter) read(ctx context.Context, id string) (t *client.TaskInfo, _ error) {
	defer p.close()
	for item, err := range p.c.client.Output(ctx, id, p.options) {
		if err == nil {
			err = p.print(&item)
		}
		if err != nil {
			return nil, err
		}
		t = item.Task
	}
	return t, nil
}

func (p *outputPrinter) print(item *client.OutputItem) error {
	if p.c.asJSON() {
		return p.printJSON(item)
	}
	p.hideBar()
	if step := item.RestartedStep; step != "" {
		p.endLine()
		if item.Restarted {
			p.digest.Reset()
		}
		p.printLine(p.c.stderr, "[the step "+withoutControls(step, "")+" runs again; its output above is from an earlier try]")
	} else if item.Restarted {
		p.endLine()
		p.digest.Reset()
		p.bar = ""
		p.printLine(p.c.stderr, "[another attempt begins; any output above is from an earlier one]")
	}
	if item.Skipped > 0 {
		p.printLine(p.c.stderr, fmt.Sprintf("[%s missing here]", display.Count(int(min(item.Skipped, 1<<31-1)), "item is", "items are")))
	}
	switch progress := item.Progress; {
	case item.Kind == client.OutputData:
		p.printData(item.Data)
	case item.Kind == client.OutputLog:
		p.printLine(p.lines, withoutControls(item.Line, "\t"))
	case item.Kind == client.OutputProgress && p.bars:
		const cells = 20
		full := min(max(int(progress.Percent*cells/100), 0), cells)
		p.bar = "[" + strings.Repeat("#", full) + strings.Repeat(" ", cells-full) + "] " + progressText(&progress)
	case item.Kind == client.OutputProgress:
		p.printLine(p.lines, "progress: "+progressText(&progress))
	}
	p.showBar()
	return p.c.out.failed()
}

func (p *outputPrinter) printData(data []byte) {
	p.digest.Write(data)
	p.hasData = p.hasData || len(data) > 0
	if p.terminal {
		p.partial = append(p.partial, data...)
		whole := functions.WholeCharacters(p.partial)
		data, p.partial = []byte(withoutControls(string(whole), "\t\n")), p.partial[len(whole):]
	}
	if len(data) > 0 {
		p.midLine = data[len(data)-1] != '\n'
		_, _ = p.c.out.Write(data)
	}
}

// printLine prints a line, which on a terminal does not continue one of data.
func (p *outputPrinter) printLine(to io.Writer, line string) {
	if p.terminal && display.IsTerminal(p.c.stderrFile) {
		p.endLine()
	}
	_, _ = io.WriteString(to, line+"\n")
}

func (p *outputPrinter) endLine() {
	if p.midLine {
		p.midLine = false
		p.c.printf("\n")
	}
}

// showBar draws the bar, unless that would overwrite data.
func (p *outputPrinter) showBar() {
	if p.drawn = p.bar != "" && (!p.terminal || !p.midLine); p.drawn {
		width, _ := cli.TerminalSize(p.c.stderrFile)
		if width == 0 {
			width = 80
		}
		_, _ = io.WriteString(p.c.stderr, ansi.Truncate(p.bar, width-1, "…")+"\r")
	}
}

func (p *outputPrinter) hideBar() {
	if p.drawn {
		p.drawn = false
		_, _ = io.WriteString(p.c.stderr, "\r"+ansi.EraseEntireLine)
	}
}

func (p *outputPrinter) close() {
	p.hideBar()
	if p.terminal {
		p.c.printf("%s", withoutControls(string(p.partial), ""))
		p.midLine = p.midLine || len(p.partial) > 0
		p.endLine()
	}
}

// printed reports whether the data of the last attempt were this result.
func (p *outputPrinter) printed(result []byte) bool {
	digest := sha256.Sum256(result)
	return bytes.Equal(digest[:], p.digest.Sum(nil))
}

// itemObject is an item as --output json prints it.
type itemObject struct {
	Kind      client.OutputKind `json:"kind"`
	Position  string            `json:"position"`
	Attempt   int               `json:"attempt"`
	Text      *string           `json:"text"`
	Data      []byte            `json:"data"` // if it is not UTF-8
	Log       *string           `json:"log"`
	Progress  *client.Progress  `json:"progress"`
	Restarted bool              `json:"restarted"`
	Skipped   uint64            `json:"skipped"`
	Task      *client.TaskInfo  `json:"task"`
	// Step has sent the data, and RestartedStep runs again from here.
	Step          string `json:"step,omitempty"`
	RestartedStep string `json:"restarted_step,omitempty"`
}

func (p *outputPrinter) printJSON(item *client.OutputItem) error {
	o := itemObject{Kind: item.Kind, Position: item.Position, Attempt: item.Attempt, Restarted: item.Restarted, Skipped: item.Skipped, Task: item.Task}
	o.Step, o.RestartedStep = item.Step, item.RestartedStep
	switch {
	case item.Kind == client.OutputData && utf8.Valid(item.Data):
		o.Text = new(string(item.Data))
	case item.Kind == client.OutputData:
		o.Data = item.Data
	case item.Kind == client.OutputLog:
		o.Log = &item.Line
	case item.Kind == client.OutputProgress:
		o.Progress = &item.Progress
	case item.Kind == client.OutputEnd && p.omitsEnd:
		if o.Kind, o.Task = client.OutputNotice, nil; !o.Restarted && o.Skipped == 0 {
			return nil
		}
	}
	return p.c.json(o)
}

// progressText formats a report on one line. It rounds down, so that 100% means done.
func progressText(p *client.Progress) string {
	if p == nil {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("%d%% %s", int(p.Percent), withoutControls(p.Message, "")))
}

// withoutControls escapes what could steer a terminal, except the characters in keep. Unlike
// clean, it leaves backslashes and all other characters as they are.
func withoutControls(text, keep string) string {
	var b strings.Builder
	for text != "" {
		r, n := utf8.DecodeRuneInString(text)
		character := text[:n]
		if r == utf8.RuneError && n == 1 || unicode.In(r, unicode.Cc, unicode.Bidi_Control) && !strings.ContainsRune(keep, r) {
			character = strings.Trim(strconv.Quote(character), `"`)
		}
		b.WriteString(character)
		text = text[n:]
	}
	return b.String()
}
