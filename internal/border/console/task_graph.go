package console

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/border/console/graph"
	"reparto/internal/core/parse"
)

// How many tasks a page reads for its graph, at first and on request, and for how long.
const (
	graphTasks      = 300
	wholeGraphTasks = 20_000
	graphTime       = 5 * time.Second
)

// redrawnTasks is the number of open dependencies below which an open page follows each.
const redrawnTasks = 10

// boxChars is how many characters fit into a line of a box.
const boxChars = 14

// graphData is the data of the template "graph".
type graphData struct {
	Width, Height, BoxWidth int
	Edges                   []string
	Boxes                   []boxData
	Notes                   []string
	Whole                   string // the path of the page that reads more; empty if there is none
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

// causeData describes the task at which a failure began.
type causeData struct {
	ID, Reason, Message string
	State               stateData
}

func (p *page) cause(c *pb.Cause) *causeData {
	if c == nil {
		return nil
	}
	return &causeData{c.GetTaskId(), short(c.GetFailure().GetReason(), 128), clean(c.GetFailure().GetMessage()), p.state(c.GetState())}
}

// stateOf is the state of a task, which says if the task waits for others.
func (p *page) stateOf(s pb.TaskState, waiting *pb.Waiting) stateData {
	state := p.state(s)
	if waiting.GetOpen() > 0 {
		state.Name += " (" + p.T["WAITING"] + ")"
	}
	return state
}

// graph draws a task below its dependencies.
func (p *page) graph(t *pb.Task) (*graphData, error) {
	limit, whole := graphTasks, p.r.FormValue("graph") == "whole"
	if whole {
		limit = wholeGraphTasks
	}
	ctx, cancel := context.WithTimeout(p.r.Context(), graphTime)
	defer cancel()
	nodes, err := graph.Read(ctx, t, p.dependency, limit)
	if err != nil {
		return nil, err
	}
	drawing := graph.Draw(nodes, t.GetCause().GetTaskId())
	d := &graphData{Width: drawing.Width, Height: drawing.Height, BoxWidth: graph.BoxWidth, Edges: drawing.Edges}
	for _, b := range drawing.Boxes {
		d.Boxes = append(d.Boxes, p.box(b, b.ID == t.GetTaskId() && b.Tasks == 1))
	}
	if drawing.Omitted > 0 {
		d.Notes = append(d.Notes, fmt.Sprintf(p.T["GraphOmits"], p.number(int64(drawing.Omitted))))
	}
	if drawing.Unread > 0 {
		d.Notes = append(d.Notes, fmt.Sprintf(p.T["GraphUnread"], p.number(int64(drawing.Unread))))
		if !whole {
			d.Whole = "/console/tasks/" + parse.Segment(t.GetTaskId()) + "?graph=whole"
		}
	}
	return d, nil
}

// dependency is a graph.Get.
func (p *page) dependency(ctx context.Context, id string) (*pb.Task, error) {
	resp, err := p.tasks.GetTask(ctx, &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_BASIC, Blobs: true})
	if status.Code(err) == codes.NotFound {
		err = nil
	}
	return resp.GetTask(), err
}

func (p *page) box(b *graph.Box, current bool) boxData {
	d := boxData{X: b.X, Y: b.Y, Height: b.Height, Path: "/console/tasks/" + parse.Segment(b.ID)}
	name := b.ID
	if b.Tasks > 1 {
		name = fmt.Sprintf(p.T["SoManyTasks"], p.number(int64(b.Tasks)))
		d.Path = "/console/tasks?" + url.Values{"function": {b.Function}, "id": {b.ID}}.Encode()
	}
	d.Lines = []boxLine{{Class: "function", Text: b.Function}, {Class: "id", Text: name}}
	for _, c := range b.States {
		state := p.graphState(c.State)
		if b.Tasks > 1 {
			state.Name = p.number(int64(c.Tasks)) + " " + state.Name
		}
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
	switch d.Title = strings.Join(title, ", "); {
	case b.Cause:
		d.Class, d.Title = "cause", p.T["FirstCause"]+": "+d.Title
	case current:
		d.Class = "current"
	}
	return d
}

func (p *page) graphState(s graph.State) stateData {
	switch s {
	case graph.Waiting:
		return stateData{"scheduled", "◷", p.T["WAITING"]}
	case graph.Gone:
		return stateData{"", "–", p.T["GONE"]}
	case graph.Unread:
		return stateData{"", "?", p.T["UNREAD"]}
	default:
		return p.state(pb.TaskState(pb.TaskState_value["TASK_STATE_"+string(s)]))
	}
}
