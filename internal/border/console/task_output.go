package console

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/parse"
)

// maxTail is how many bytes of a task's log, and of its data, a page shows.
const maxTail = 32 << 10

// outputTime limits how long a page reads a task's output.
const outputTime = 5 * time.Second

// tail is the end of a text that grows.
type tail struct {
	bytes []byte
	cut   bool // there was more before it
}

func (t *tail) add(more []byte) {
	t.bytes = append(t.bytes, more...)
	if over := len(t.bytes) - maxTail; over > 0 {
		for i := 0; i < utf8.UTFMax-1 && !utf8.RuneStart(t.bytes[over]); i++ {
			over++
		}
		t.bytes, t.cut = t.bytes[over:], true
	}
}

// outputTails is the end of a task's output up to a position. Each update of a page continues a
// copy of the one before, so it reads only the new items.
type outputTails struct {
	position string
	// log has the lines of all attempts, data that which still counts.
	log  tail
	data stepTail
	// logAttempt is the attempt of the last line, and skipped the number of missing items.
	logAttempt int32
	skipped    uint64
}

// add takes a response. heading is the format of the line above the log of a later attempt.
func (o *outputTails) add(resp *pb.ReadOutputResponse, heading string) {
	if resp.GetRestarted() {
		o.data = stepTail{}
	}
	o.data.discard(resp.GetRestartedStep())
	for _, item := range resp.GetItems() {
		switch c := item.GetContent().(type) {
		case *pb.OutputItem_Data:
			o.data.add(item.GetStep(), c.Data)
		case *pb.OutputItem_Log:
			if item.GetAttempt() != o.logAttempt && item.GetAttempt() > 1 {
				o.log.add(fmt.Appendf(nil, heading, item.GetAttempt()))
			}
			o.logAttempt = item.GetAttempt()
			o.log.add([]byte(c.Log + "\n"))
		}
	}
	if o.skipped += resp.GetSkipped(); resp.GetPosition() != "" {
		o.position = resp.GetPosition()
	}
}

// outputReader is a connection that makes the call ReadOutput within the process.
type outputReader interface {
	ReadOutput(ctx context.Context, req *pb.ReadOutputRequest, send func(*pb.ReadOutputResponse) error) error
}

// readOutput calls use with each response of ReadOutput.
func (cl *clients) readOutput(req *pb.ReadOutputRequest, use func(*pb.ReadOutputResponse)) error {
	reader, ok := cl.conn.(outputReader)
	if !ok {
		return status.Error(codes.Unimplemented, "this console has no way to read output")
	}
	ctx, cancel := context.WithTimeout(cl.r.Context(), outputTime)
	defer cancel()
	return reader.ReadOutput(ctx, req, func(resp *pb.ReadOutputResponse) error {
		use(resp)
		return ctx.Err()
	})
}

// outputData is the data of the template "output".
type outputData struct {
	Parts []outputPart
	// Note says what is missing.
	Note string
}

type outputPart struct{ Key, Name, Text, Note, Path string }

// output returns the ends of a task's data and log. The caller may see the task's content.
func (p *page) output(id string) (d outputData) {
	var o outputTails
	if last := p.earlier; last != nil {
		o = *last
		o.log.bytes, o.data.bytes = slices.Clip(o.log.bytes), slices.Clip(o.data.bytes) // other viewers continue it too
		o.data.steps = slices.Clone(o.data.steps)
	}
	heading := "── " + p.T["Attempt"] + " %d ──\n"
	err := p.api.readOutput(&pb.ReadOutputRequest{TaskId: id, After: o.position}, func(resp *pb.ReadOutputResponse) { o.add(resp, heading) })
	switch p.tails = &o; {
	case err != nil:
		d.Note = fmt.Sprintf(p.T["OutputUnread"], short(status.Convert(err).Message(), 200))
	case o.skipped > 0:
		d.Note = fmt.Sprintf(p.T["OutputSkipped"], p.number(int64(min(o.skipped, 1<<62))))
	}
	path := "/console/tasks/" + parse.Segment(id) + "/"
	d.Parts = []outputPart{
		{Key: "log", Name: p.T["Log"], Text: clean(strings.TrimSuffix(string(o.log.bytes), "\n")), Path: path + "log"},
		{Key: "output", Name: p.T["Output"], Text: dataText(o.data.bytes), Path: path + "output"},
	}
	for i, cut := range []bool{o.log.cut, o.data.cut} {
		if cut {
			d.Parts[i].Note = p.T["OnlyEnd"]
		}
	}
	return d
}

// dataText formats data as text, or its end as hexadecimal numbers.
func dataText(data []byte) string {
	text := data
	for i := 1; i < utf8.UTFMax && i <= len(data); i++ { // the rest of a character may be yet to come
		if end := data[len(data)-i:]; !utf8.FullRune(end) {
			text = data[:len(data)-i]
		}
	}
	if !utf8.Valid(text) {
		return hex.Dump(data[max(0, len(data)-maxTail/8):])
	}
	return clean(string(text))
}

// downloadOutput sends all that a task keeps of its log, or of the data that still counts.
func (p *page) downloadOutput(w http.ResponseWriter, id, part string) {
	kind := pb.OutputKind_OUTPUT_KIND_DATA
	if part == "log" {
		kind = pb.OutputKind_OUTPUT_KIND_LOG
	}
	var content []byte
	var steps stepSpans
	err := p.api.readOutput(&pb.ReadOutputRequest{TaskId: id, Kinds: []pb.OutputKind{kind}}, func(resp *pb.ReadOutputResponse) {
		if resp.GetRestarted() && part != "log" {
			content, steps = nil, nil
		}
		content = steps.discard(content, resp.GetRestartedStep())
		for _, item := range resp.GetItems() {
			steps.add(item.GetStep(), len(item.GetData()))
			if content = append(content, item.GetData()...); part == "log" {
				content = append(append(content, item.GetLog()...), '\n')
			}
		}
	})
	if err != nil {
		p.fail(w, err)
		return
	}
	sendFile(w, id, part, content)
}
