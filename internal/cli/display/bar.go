package display

import (
	"io"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/charmbracelet/x/ansi"
	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"
)

// Bar is a progress bar on a terminal. A nil bar does nothing. Errors of drawing are
// ignored.
type Bar struct {
	b       *progressbar.ProgressBar
	out     io.Writer
	width   int       // of the widest drawing
	shared  bool      // results are printed on a terminal too
	pending int       // tasks since the bar was last drawn
	drawn   time.Time // time of the last drawing
	visible bool
}

// Redraw is the least time between two drawings of the bar.
const Redraw = 100 * time.Millisecond

// NewBar returns a bar, or nil if stderr is no terminal or there is only one task. There is
// also none if the results go into a pipe: the program at its end may print on the same
// terminal at any time. total is ignored if tasks come from standard input.
func NewBar(stdout, stderr io.Writer, function string, total int, fromStdin bool) *Bar {
	if !IsTerminal(stderr) || IsPipe(stdout) || total < 2 && !fromStdin {
		return nil
	}
	if fromStdin {
		total = -1 // unknown
	}
	return drawBar(stderr, IsTerminal(stdout), function, total)
}

func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func IsPipe(w io.Writer) bool {
	f, is := w.(*os.File)
	if !is {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

func drawBar(w io.Writer, shared bool, function string, total int) *Bar {
	return &Bar{out: w, shared: shared, b: progressbar.NewOptions(total,
		progressbar.OptionSetWriter(w),
		progressbar.OptionSetDescription(function),
		progressbar.OptionShowCount(),
		progressbar.OptionShowIts(),
		progressbar.OptionSetItsString("tasks"),
		progressbar.OptionClearOnFinish(),
		progressbar.OptionSetSpinnerChangeInterval(0), // otherwise it starts a goroutine
	)}
}

// Add counts a task.
func (b *Bar) Add() {
	if b == nil {
		return
	}
	if b.pending++; time.Since(b.drawn) >= Redraw {
		b.draw()
	}
}

func (b *Bar) draw() {
	_ = b.b.Add(b.pending)
	b.width = max(b.width, ansi.StringWidth(b.b.String()))
	b.pending, b.drawn, b.visible = 0, time.Now(), true
}

// Hide clears the bar, so that the next output has a line of its own.
func (b *Bar) Hide() {
	if b != nil && b.visible {
		_ = b.b.Clear()
		if runtime.GOOS == "windows" { // there, Clear only returns to the start of the line
			_, _ = io.WriteString(b.out, strings.Repeat(" ", b.width)+"\r")
		}
		b.visible = false
	}
}

// Show draws the bar again after hide.
func (b *Bar) Show() {
	if b != nil && !b.visible && !b.drawn.IsZero() {
		b.draw()
	}
}

// HideForResults hides the bar if results are printed on the same terminal.
func (b *Bar) HideForResults() {
	if b != nil && b.shared {
		b.Hide()
	}
}

// Close removes the bar at the end.
func (b *Bar) Close() {
	if b != nil {
		b.Hide()
		_ = b.b.Exit()
	}
}
