package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/parse"
)

// maxShown is how many bytes of a payload or result a page shows.
const maxShown = 64 << 10

// content is a payload or a result.
type content struct {
	Name, Size, Text string
	Path             string // of the download; empty if it is too large for one
	Cut, Open        bool
	InBlobStore      bool // Text is empty
}

// content formats a part of a task: as text, with line breaks if it is JSON, or else as
// hexadecimal numbers. Results are open, payloads must be opened. Of a part in the blob
// store, stored is set and data is empty.
func (p *page) content(part string, data []byte, stored *pb.Blob, t *pb.Task) content {
	size := max(int64(len(data)), stored.GetSizeBytes())
	c := content{Name: p.T["Payload"], Size: fmt.Sprintf(p.T["Bytes"], p.number(size)), Path: "/console/tasks/" + parse.Segment(t.TaskId) + "/" + part}
	if part == "result" {
		c.Name, c.Open = p.T["Result"], true
	}
	if c.InBlobStore = stored != nil; c.InBlobStore {
		if size > p.info.Limits.GetMaxPayloadBytes() {
			c.Path = ""
		}
		return c
	}
	c.Cut = len(data) > maxShown
	shown := data[:min(len(data), maxShown)]
	for i := 0; c.Cut && i < utf8.UTFMax && !utf8.Valid(shown); i++ { // the cut may be within a character
		shown = shown[:len(shown)-1]
	}
	switch {
	case !utf8.Valid(shown):
		shown = shown[:min(len(shown), maxShown/16)]
		c.Text, c.Cut = hex.Dump(shown), len(shown) < len(data)
	case !c.Cut && json.Valid(shown) && bytes.ContainsAny(shown[:1], "{[") && indentation(shown) <= 3*maxShown:
		var lines bytes.Buffer
		_ = json.Indent(&lines, shown, "", "  ") // it is valid
		c.Text = clean(lines.String())
	default:
		c.Text = clean(string(shown))
	}
	return c
}

// indentation returns how many bytes json.Indent adds to valid JSON at most. That grows with
// the square of its depth.
func indentation(text []byte) (added int) {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == ':':
			added++
		case c == '[' || c == '{':
			depth++
			added += 1 + 2*depth
		case c == ']' || c == '}':
			depth--
			added += 1 + 2*depth
		case c == ',':
			added += 1 + 2*depth
		}
	}
	return added
}
