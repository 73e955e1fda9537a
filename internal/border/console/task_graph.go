package console

import (
	"cmp"
	"fmt"
	"strings"

	"reparto/internal/border/console/graph"
	"reparto/internal/wire/runs"
)

// boxChars is how many characters fit into a line of a box.
const boxChars = 18

// graphData is the data of the template "graph".
type graphData struct {
	Width, Height, BoxWidth int
	Edges                   []string
	Boxes                   []boxData
	Note                    string
}

type boxData struct {
	X, Y, Height       int
	Class, Path, Title string
	Lines              []boxLine
}

type boxLine struct {
	Y           int
	Class, Text string
}

// graph draws the dependencies of a run; nil if it has none. cause is the task at which a failure began.
func (p *page) graph(run *runs.Run, cause string) *graphData {
	drawing := graph.Draw(run.Nodes, cause)
	if len(drawing.Boxes) == 0 {
		return nil
	}
	d := &graphData{Width: drawing.Width, Height: drawing.Height, BoxWidth: graph.BoxWidth, Edges: drawing.Edges, Note: p.omitted(drawing.Omitted)}
	for _, b := range drawing.Boxes {
		box := p.box(b)
		switch b.Nodes[0].ID {
		case cause:
			box.Class, box.Title = "cause", p.T["FirstCause"]+": "+box.Title
		case run.Nodes[0].ID:
			box.Class = "current"
		}
		d.Boxes = append(d.Boxes, box)
	}
	return d
}

// omitted returns the note about tasks that a drawing lacks; empty if there are none.
func (lc locale) omitted(tasks int) string {
	if tasks == 0 {
		return ""
	}
	return fmt.Sprintf(lc.T["RunOmits"], lc.number(int64(tasks)))
}

func (p *page) box(b *graph.Box) boxData {
	n := b.Nodes[0]
	d, name := boxData{X: b.X, Y: b.Y, Height: b.Height, Path: taskPath(n.ID)}, cmp.Or(n.Name, n.ID)
	states := []stateData{p.runState(n.State)}
	if len(b.Nodes) > 1 {
		name, d.Path, states = fmt.Sprintf(p.T["SoManyTasks"], p.number(int64(len(b.Nodes)))), p.unfoldPath(n.Function), p.counts(b.States)
	}
	d.Lines = []boxLine{{Class: "function", Text: n.Function}, {Class: "id", Text: name}}
	for _, state := range states {
		d.Lines = append(d.Lines, boxLine{Class: "state " + state.Class, Text: state.Icon + " " + state.Name})
	}
	var title []string
	for i := range d.Lines {
		line := &d.Lines[i]
		title, line.Y = append(title, line.Text), (i+1)*graph.LineHeight
		if text := []rune(line.Text); len(text) > boxChars && i < 2 { // the ends of names differ most
			line.Text = "…" + string(text[len(text)-boxChars+1:])
		}
	}
	d.Title = strings.Join(title, ", ")
	return d
}
