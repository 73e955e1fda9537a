package dashboard

import (
	"fmt"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"
	"github.com/charmbracelet/x/ansi"

	"reparto/internal/cli/display"
	"reparto/internal/text/timespan"
)

var (
	faint = lipgloss.NewStyle().Faint(true)
	bold  = lipgloss.NewStyle().Bold(true)
	alarm = lipgloss.NewStyle().Bold(true).Foreground(lipgloss.Color("1"))
)

// View implements tea.Model.
func (t *topModel) View() tea.View {
	v := tea.NewView(t.text())
	v.AltScreen, v.WindowTitle = true, "reparto "+display.Clean(t.target)
	return v
}

func (t *topModel) text() string {
	switch {
	case t.width > 0 && (t.width < leastWidth || t.height < leastHeight):
		return fmt.Sprintf("%d by %d is too small: want %d by %d", t.width, t.height, leastWidth, leastHeight)
	case t.help:
		return "Keys:\n\n" + Keys + "\n\n" + LatencyLong + "\nA wider terminal shows more columns.\n\nAny key goes back."
	case t.now == nil && t.failed != nil:
		return alarm.Render(ansi.Wrap(t.trouble(""), max(t.width, leastWidth), ""))
	case t.now == nil:
		return "looking at " + display.Clean(t.target) + " …"
	}
	var b strings.Builder
	b.WriteString(t.header() + "\n")
	for i := range t.sides {
		view := t.sides[i].table.View()
		if i != t.focus {
			view = faint.Render(view)
		}
		b.WriteString("\n" + view + "\n")
	}
	page := strings.TrimSuffix(b.String(), "\n")
	if t.failed != nil { // show the last state, faintly
		page = faint.Render(page) // which pads the last line, too
	}
	return page + "\n" + ansi.Truncate(t.bottom(), t.width, "…")
}

// header describes the balancer, wrapped to the terminal's width.
func (t *topModel) header() string {
	lines := Headlines(t.now)
	text := bold.Render(display.Clean(t.target)) + "  " + lines[0] + "\n" + lines[1] + "\n"
	for _, note := range display.ScopeNotes(t.now.Coverage) {
		text += note + "\n"
	}
	return ansi.Wrap(text+fmt.Sprintf("finished/s %s %.1f", sparkline(t.finished), t.finished[len(t.finished)-1]), t.width, "")
}

// bottom returns the line for questions, messages and hints.
func (t *topModel) bottom() string {
	filter := t.sides[t.focus].filter
	switch {
	case t.asking != nil:
		return bold.Render(fmt.Sprintf("%s %s? y/n", t.asking.Verb, display.Clean(t.asking.Name)))
	case t.filtering:
		return "/" + filter + "▏  enter keeps the filter, esc removes it"
	case t.failed != nil:
		return alarm.Render(t.trouble("; the view is " + timespan.Rounded(time.Since(t.now.At)) + " old"))
	case t.notice != "":
		return t.notice
	}
	act := "p pause/resume"
	if t.focus == 1 {
		act = "d drain"
	}
	if filter != "" {
		return fmt.Sprintf("only names with %q", filter) + faint.Render("  esc all  / filter  tab table  ? help  q quit")
	}
	return faint.Render("tab table  s sort  r reverse  / filter  " + act + "  ? help  q quit")
}

// trouble describes why the last request failed. view is the age of the data on screen,
// if anything is.
func (t *topModel) trouble(view string) string {
	return display.Clean(t.target) + " does not answer" + view + ": " + display.Clean(display.DialError(t.failed).Error())
}

// sparkline draws values as bars; the largest has full height.
func sparkline(values []float64) string {
	const bars = "▁▂▃▄▅▆▇█"
	heights := []rune(bars)
	highest := 0.0
	for _, v := range values {
		highest = max(highest, v)
	}
	line := make([]rune, 0, len(values))
	for _, v := range values {
		h := 0
		if highest > 0 {
			h = int(v / highest * float64(len(heights)-1))
		}
		line = append(line, heights[h])
	}
	return string(line)
}
