package commands

import (
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"
)

// bar is a progress bar on a terminal. A nil bar does nothing. Errors of drawing are
// ignored.
type bar struct {
	b       *progressbar.ProgressBar
	shared  bool      // results are printed on a terminal too
	pending int       // tasks since the bar was last drawn
	drawn   time.Time // time of the last drawing
	visible bool
}

// redraw is the least time between two drawings of the bar.
const redraw = 100 * time.Millisecond

// newBar returns a bar, or nil if stderr is no terminal or there is only one task. There is
// also none if the results go into a pipe: the program at its end may print on the same
// terminal at any time. total is ignored if tasks come from standard input.
func newBar(stdout, stderr io.Writer, function string, total int, fromStdin bool) *bar {
	if !isTerminal(stderr) || isPipe(stdout) || total < 2 && !fromStdin {
		return nil
	}
	if fromStdin {
		total = -1 // unknown
	}
	return drawBar(stderr, isTerminal(stdout), function, total)
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func isPipe(w io.Writer) bool {
	f, is := w.(*os.File)
	if !is {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

func drawBar(w io.Writer, shared bool, function string, total int) *bar {
	return &bar{shared: shared, b: progressbar.NewOptions(total,
		progressbar.OptionSetWriter(w),
		progressbar.OptionSetDescription(function),
		progressbar.OptionShowCount(),
		progressbar.OptionShowIts(),
		progressbar.OptionSetItsString("tasks"),
		progressbar.OptionClearOnFinish(),
		progressbar.OptionSetSpinnerChangeInterval(0), // otherwise it starts a goroutine
	)}
}

// add counts a task.
func (b *bar) add() {
	if b == nil {
		return
	}
	if b.pending++; time.Since(b.drawn) >= redraw {
		b.draw()
	}
}

func (b *bar) draw() {
	_ = b.b.Add(b.pending)
	b.pending, b.drawn, b.visible = 0, time.Now(), true
}

// hide clears the bar, so that the next output has a line of its own.
func (b *bar) hide() {
	if b != nil && b.visible {
		_ = b.b.Clear()
		b.visible = false
	}
}

// show draws the bar again after hide.
func (b *bar) show() {
	if b != nil && !b.visible && !b.drawn.IsZero() {
		b.draw()
	}
}

// hideForResults hides the bar if results are printed on the same terminal.
func (b *bar) hideForResults() {
	if b != nil && b.shared {
		b.hide()
	}
}

// close removes the bar at the end.
func (b *bar) close() {
	if b != nil {
		b.hide()
		_ = b.b.Exit()
	}
}
