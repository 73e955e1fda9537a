package problem

import (
	"log/slog"
	"strings"
	"sync"
	"text/template"
	"time"

	"reparto/internal/text/clip"
	"reparto/internal/wire/remedy"
)

// parsed maps the texts that Fill has got to their *template.Template.
var parsed sync.Map

// Fill executes a text of Table, or its translation, as a text/template. A value that is missing is empty, and so is a
// flag that is false. It panics if the text is no valid template, so pass only constants.
func Fill(text string, values map[string]string) string {
	t, isParsed := parsed.Load(text)
	if !isParsed {
		t = template.Must(template.New("").Option("missingkey=zero").Parse(text))
		parsed.Store(text, t)
	}
	var b strings.Builder
	if err := t.(*template.Template).Execute(&b, values); err != nil {
		panic(err)
	}
	return remedy.Fit(b.String())
}

// values returns the values for Fill, in the forms that the command line reads.
func (f *Fact) values() map[string]string {
	values := map[string]string{"function": f.Function, "subject": f.Subject}
	for _, a := range f.Details {
		if a.Value.Any() != false {
			values[a.Key] = a.Value.String()
		}
	}
	return values
}

// Rounded returns a measured duration with the digits that people need.
func Rounded(d time.Duration) time.Duration {
	switch {
	case d >= 10*time.Second:
		return d.Round(time.Second)
	case d >= time.Second:
		return d.Round(100 * time.Millisecond)
	}
	return d.Round(time.Millisecond)
}

// maxText limits each text of a Fact on a Board, in bytes.
const maxText = 1000

// bounded returns a copy of the fact whose texts are short and valid, and its memory in bytes.
func (f Fact) bounded() (_ Fact, bytes int) {
	const factBytes, detailBytes, errorBytes = 256, 48, 160
	bytes = factBytes + len(f.Details)*detailBytes + len(f.Errors)*errorBytes
	cut := func(text string) string {
		text = strings.Clone(clip.Valid(text, maxText))
		bytes += len(text)
		return text
	}
	f.Function, f.Subject = cut(f.Function), cut(f.Subject)
	f.Details, f.Errors = append([]slog.Attr(nil), f.Details...), append([]Error(nil), f.Errors...)
	for i, a := range f.Details {
		if a.Value.Kind() == slog.KindString {
			f.Details[i].Value = slog.StringValue(cut(a.Value.String()))
		}
	}
	for i := range f.Errors {
		e := &f.Errors[i]
		for _, text := range []*string{&e.TaskID, &e.WorkerID, &e.Reason, &e.Type, &e.Step, &e.Message} {
			*text = cut(*text)
		}
	}
	return f, bytes
}
