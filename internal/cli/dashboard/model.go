package dashboard

import (
	"slices"
	"strings"
	"time"

	"charm.land/bubbles/v2/table"
	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"

	"reparto/internal/cli/display"
)

// Action is an operation on a function or a worker.
type Action struct{ Verb, Name string }

// The messages of the view.
type (
	looked struct { // a request for the balancer's state has ended
		picture *Picture
		err     error
	}
	acted struct { // an action has ended
		notice string
		err    error
	}
	due struct{} // it is time for the next request
)

// side is one of the two tables.
type side struct {
	columns []display.Column
	table   table.Model
	rows    []Row // in the order shown
	natural []int // widths of the columns without a limit; they only grow
	sort    int
	reverse bool
	filter  string // part of the names to show
}

// topModel is the live view: the balancer's state and the user's input.
type topModel struct {
	target   string
	interval time.Duration
	look     func() (*Picture, error)
	act      func(Action) (string, error)

	now, before *Picture
	failed      error     // error of the last request; nil if it succeeded
	finished    []float64 // tasks per second, one value per request
	sides       [2]side
	focus       int
	filtering   bool
	asking      *Action
	notice      string
	help        bool
	width       int
	height      int
}

// The smallest usable size of a terminal, and how many rates the sparkline shows.
const (
	leastWidth, leastHeight = 80, 24
	maxRates                = 60
)

func newTopModel(target string, interval time.Duration) *topModel {
	t := &topModel{target: target, interval: interval}
	for i, columns := range [][]display.Column{FunctionColumns, WorkerColumns} {
		t.sides[i] = side{columns: columns, natural: make([]int, len(columns)), table: table.New()}
		t.sides[i].focus(i == 0)
	}
	return t
}

// focus highlights the selected row of the table that gets the keys.
func (s *side) focus(on bool) {
	styles := table.Styles{Cell: lipgloss.NewStyle().PaddingRight(display.Gap), Header: lipgloss.NewStyle().Bold(true).PaddingRight(display.Gap)}
	s.table.Blur()
	if on {
		styles.Selected = lipgloss.NewStyle().Reverse(true)
		s.table.Focus()
	}
	s.table.SetStyles(styles)
}

// Init and the two below implement tea.Model.
func (t *topModel) Init() tea.Cmd { return t.lookNow() }

func (t *topModel) lookNow() tea.Cmd {
	return func() tea.Msg {
		p, err := t.look()
		return looked{p, err}
	}
}

func (t *topModel) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		t.width, t.height = msg.Width, msg.Height
		t.arrange()
	case looked:
		t.failed = msg.err
		if msg.err == nil {
			t.take(msg.picture)
		}
		return t, tea.Tick(t.interval, func(time.Time) tea.Msg { return due{} })
	case due:
		return t, t.lookNow()
	case acted:
		if t.notice = msg.notice; msg.err != nil {
			t.notice = "could not: " + display.Clean(display.Plain(msg.err).Error())
		}
	case tea.KeyPressMsg:
		return t, t.key(msg)
	}
	return t, nil
}

// take shows a new state.
func (t *topModel) take(p *Picture) {
	t.before, t.now = t.now, p
	rate := 0.0
	for _, f := range p.Functions {
		rate += f.FinishedRate
	}
	t.finished = append(t.finished, rate)
	t.finished = t.finished[max(len(t.finished)-maxRates, 0):]
	t.arrange()
}

// arrange fills the tables and fits them to the window. The selection stays.
func (t *topModel) arrange() {
	if t.now == nil || t.width == 0 {
		return
	}
	all := [2][]Row{FunctionRows(t.now), WorkerRows(t.now, t.before)}
	room := max(t.height-lipgloss.Height(t.header())-3, 6) // without two empty lines and the last one
	heights := [2]int{max(min(len(all[0])+1, room-min(len(all[1])+1, room/2)), 3), 0}
	heights[1] = max(room-heights[0], 3)
	for i := range t.sides {
		s := &t.sides[i]
		selected, was := Row{}, s.table.Cursor()
		if was >= 0 && was < len(s.rows) {
			selected = s.rows[was]
		}
		s.rows = slices.DeleteFunc(all[i], func(r Row) bool { return !strings.Contains(r.name, s.filter) })
		slices.SortFunc(s.rows, order(s.columns[s.sort], s.sort, s.reverse))
		s.show(t.width, heights[i])
		at := slices.IndexFunc(s.rows, func(r Row) bool { return r.name == selected.name && r.node == selected.node })
		if at < 0 {
			at = max(was, 0)
		}
		s.table.SetCursor(at)
	}
}

// show gives a table its rows, and the columns that fit.
func (s *side) show(width, height int) {
	var rows []table.Row
	for _, line := range Texts(s.rows) {
		rows = append(rows, line)
	}
	columns := make([]table.Column, len(s.columns))
	for i, c := range s.columns {
		columns[i].Title = c.Head
		if i == s.sort {
			columns[i].Title += map[bool]string{false: "↓", true: "↑"}[s.reverse]
		}
	}
	for i, width := range display.NaturalWidths(s.columns, Texts(s.rows)) {
		s.natural[i] = max(s.natural[i], width)
	}
	natural := slices.Clone(s.natural)
	natural[s.sort] = max(natural[s.sort], lipgloss.Width(columns[s.sort].Title))
	for i, width := range display.Fit(s.columns, natural, width-display.Gap) {
		columns[i].Width = width // 0 hides the column
	}
	s.table.SetRows(nil) // rows and columns must match at every step
	s.table.SetColumns(columns)
	s.table.SetRows(rows)
	s.table.SetWidth(width)
	s.table.SetHeight(height)
}

// sortByNext sorts the table by the next column that is visible.
func (s *side) sortByNext() {
	for range s.columns {
		s.sort = (s.sort + 1) % len(s.columns)
		if shown := s.table.Columns(); s.sort < len(shown) && shown[s.sort].Width > 0 {
			return
		}
	}
}

// key handles a key press.
func (t *topModel) key(k tea.KeyPressMsg) tea.Cmd {
	name := k.String()
	switch {
	case name == "ctrl+c":
		return tea.Quit
	case t.asking != nil:
		a := *t.asking
		t.asking = nil
		if name != "y" {
			t.notice = "nothing was changed"
			return nil
		}
		return func() tea.Msg {
			said, err := t.act(a)
			return acted{said, err}
		}
	case t.filtering:
		t.filterKey(k)
		return nil
	case t.help:
		t.help = false
		return nil
	}
	t.notice = ""
	s := &t.sides[t.focus]
	switch name {
	case "q":
		return tea.Quit
	case "?":
		t.help = true
	case "tab", "shift+tab":
		s.focus(false)
		t.focus = 1 - t.focus
		t.sides[t.focus].focus(true)
	case "s":
		s.sortByNext()
		t.arrange()
	case "r":
		s.reverse = !s.reverse
		t.arrange()
	case "/":
		t.filtering = true
	case "esc":
		s.filter = ""
		t.arrange()
	case "p":
		t.ask(0)
	case "d":
		t.ask(1)
	default:
		var cmd tea.Cmd
		s.table, cmd = s.table.Update(k)
		return cmd
	}
	return nil
}

func (t *topModel) filterKey(k tea.KeyPressMsg) {
	s := &t.sides[t.focus]
	switch name := k.String(); {
	case name == "enter":
		t.filtering = false
	case name == "esc":
		t.filtering, s.filter = false, ""
	case name == "backspace" && s.filter != "":
		s.filter = s.filter[:len(s.filter)-1]
	case len(k.Key().Text) == 1 && k.Key().Text != " ":
		s.filter += k.Key().Text
	}
	t.arrange()
}

// ask asks the user to confirm an action on the selected row, if this table has the
// focus.
func (t *topModel) ask(of int) {
	s := &t.sides[of]
	if t.focus != of {
		t.notice = "press tab first: this key is for the other table"
		return
	}
	c := s.table.Cursor()
	if c < 0 || c >= len(s.rows) {
		return
	}
	a := Action{"drain", s.rows[c].name}
	if of == 0 {
		a.Verb = map[bool]string{false: "pause", true: "resume"}[s.rows[c].paused]
	}
	t.asking = &a
}

// setColumns replaces the columns of a table that has no rows yet.
func (s *side) setColumns(columns []display.Column) {
	s.columns, s.natural = columns, make([]int, len(columns))
}
