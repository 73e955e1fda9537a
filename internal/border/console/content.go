package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	pb "reparto/gen/reparto/v1"
)

// maxShown is how many bytes of a payload or result a page shows.
const maxShown = 64 << 10

// smallContent is the size up to which a payload is shown without a click.
const smallContent = 4 << 10

// preview returns the beginning of a value on one line: as text, or else as hexadecimal numbers.
func preview(data []byte) string {
	const most = 120 // less than a listing has, so that a cut is noticed
	shown, more := data, ""
	if len(data) > most {
		shown, more = wholeCharacters(data[:most]), "…"
	}
	if !utf8.Valid(shown) {
		return short(fmt.Sprintf("% x", shown), 47)
	}
	return short(string(shown)+more, most+1)
}

// wholeCharacters removes the part of a character that a cut has left at the end of a text.
func wholeCharacters(text []byte) []byte {
	for i := 0; i < utf8.UTFMax && !utf8.Valid(text); i++ {
		text = text[:len(text)-1]
	}
	return text
}

// content is a payload or a result.
type content struct {
	Part, Name, Size, Text string
	Path                   string // of the download; empty if it is too large for one
	Cut, Open              bool
	InBlobStore            bool // Text is empty
}

// content formats a part of a task: as text, with line breaks if it is JSON, or else as
// hexadecimal numbers. A large payload must be opened. Of a part in the blob
// store, stored is set and data is empty.
func (p *page) content(part string, data []byte, stored *pb.Blob, t *pb.Task) content {
	size := max(int64(len(data)), stored.GetSizeBytes())
	c := content{Part: part, Name: p.T["Payload"], Size: p.counted(size, "OneByte", "Bytes"), Path: taskPath(t.TaskId) + "/" + part, Open: size > 0 && size <= smallContent}
	if part == "result" {
		c.Name, c.Open = p.T["Result"], size > 0
	}
	if c.InBlobStore = stored != nil; c.InBlobStore {
		if size > p.info.Limits.GetMaxPayloadBytes() {
			c.Path = ""
		}
		return c
	}
	shown := data
	if c.Cut = len(data) > maxShown; c.Cut {
		shown = wholeCharacters(data[:maxShown])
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
