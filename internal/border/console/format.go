package console

import (
	"fmt"
	"html/template"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// clean makes control characters and marks that change the direction of text visible, so
// that text of others can't disguise itself. Line breaks and tabs stay.
func clean(s string) string {
	if strings.IndexFunc(s, hidden) < 0 {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if hidden(r) {
			b.WriteString(strings.Trim(strconv.QuoteToASCII(string(r)), `"`))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func hidden(r rune) bool {
	return r == unicode.ReplacementChar || unicode.IsControl(r) && r != '\n' && r != '\t' || unicode.Is(unicode.Bidi_Control, r) || r == '\u2028' || r == '\u2029'
}

// fieldOrText matches the value of a form's field, or characters that may be hidden. Templates escape
// the quotes and brackets of all text, so that can't pose as a field.
var fieldOrText = regexp.MustCompile(`(?s) value="[^"]*"|<textarea.*?</textarea>|[^ -~\r\n]+`)

// cleanPage applies clean to a page, except to the values that its forms send back.
func cleanPage(html string) string {
	if !strings.ContainsFunc(html, hidden) {
		return html
	}
	return fieldOrText.ReplaceAllStringFunc(html, func(part string) string {
		if part[0] == ' ' || part[0] == '<' {
			return part
		}
		return clean(part)
	})
}

// short returns clean text of at most n characters on one line.
func short(s string, n int) string {
	if len(s) > 4*n { // before it is looked at as a whole
		s = s[:4*n]
	}
	runes := []rune(strings.Join(strings.Fields(clean(s)), " "))
	if len(runes) > n {
		return string(runes[:n]) + "…"
	}
	return string(runes)
}

// locale puts values into the words and numbers of one language.
type locale struct {
	Lang string
	T    map[string]string // words by key
}

// number formats a count with separators between thousands.
func (lc locale) number(n int64) string {
	digits, separator := strconv.FormatInt(n, 10), ","
	if lc.Lang == "es" {
		separator = "."
	}
	for i := len(digits) - 3; i > 0 && digits[i-1] != '-'; i -= 3 {
		digits = digits[:i] + separator + digits[i:]
	}
	return digits
}

// decimal formats a number with at most one digit after the point.
func (lc locale) decimal(f float64) string {
	if f >= 100 {
		return lc.number(int64(f + 0.5))
	}
	s := strings.TrimSuffix(strconv.FormatFloat(f, 'f', 1, 64), ".0")
	if lc.Lang == "es" {
		s = strings.ReplaceAll(s, ".", ",")
	}
	return s
}

// percent formats a share from 0 to 1. Only none is 0 %, and only all are 100 %.
func (lc locale) percent(share float64) string {
	switch {
	case share > 0 && share < 0.001:
		return "< " + lc.decimal(0.1) + " %"
	case share > 0.999 && share < 1:
		return lc.decimal(99.9) + " %"
	case share < 0.01 || share > 0.99:
		return lc.decimal(100*share) + " %"
	}
	return lc.decimal(math.Round(100*share)) + " %"
}

// counted returns a number with its noun.
func (lc locale) counted(n int64, one, many string) string {
	if n == 1 {
		return lc.T[one]
	}
	return fmt.Sprintf(lc.T[many], lc.number(n))
}

// perSecond formats a rate that is not 0.
func (lc locale) perSecond(rate float64) string {
	if rate < 0.1 {
		return fmt.Sprintf(lc.T["PerSecond"], "< "+lc.decimal(0.1))
	}
	return fmt.Sprintf(lc.T["PerSecond"], lc.decimal(rate))
}

// wholeSeconds formats an age, as at least one second.
func (lc locale) wholeSeconds(d *durationpb.Duration) string {
	return lc.duration(max(time.Second, d.AsDuration().Round(time.Second)))
}

// span formats a duration with its largest fitting unit; "–" if there is none.
func (lc locale) span(d *durationpb.Duration) string {
	if d == nil {
		return "–"
	}
	return lc.duration(d.AsDuration())
}

func (lc locale) duration(d time.Duration) string {
	for _, u := range []struct {
		from, unit time.Duration
		name       string
	}{
		{48 * time.Hour, 24 * time.Hour, "d"}, {2 * time.Hour, time.Hour, "h"}, {2 * time.Minute, time.Minute, "min"},
		{time.Second, time.Second, "s"}, {time.Millisecond, time.Millisecond, "ms"},
	} {
		if d >= u.from {
			return lc.decimal(float64(d)/float64(u.unit)) + " " + u.name
		}
	}
	return "0 ms"
}

// timeFormat is the format of all times in pages.
const timeFormat = time.DateTime + " MST"

// moment returns an element with a time in UTC. The script adds the local time as its title.
func moment(t *timestamppb.Timestamp) template.HTML {
	if t == nil {
		return "–"
	}
	return timeElement(t.AsTime(), t.AsTime().UTC().Format(timeFormat))
}

// ago is like moment, but shows how long ago the time was.
func (p *page) ago(t *timestamppb.Timestamp) template.HTML {
	return timeElement(t.AsTime(), fmt.Sprintf(p.T["Ago"], p.duration(max(time.Second, p.now().Sub(t.AsTime()).Round(time.Second)))))
}

func timeElement(at time.Time, text string) template.HTML {
	return template.HTML(fmt.Sprintf(`<time datetime="%s">%s</time>`, at.UTC().Format("2006-01-02T15:04:05.000Z"), template.HTMLEscapeString(text)))
}

// rfc3339 matches a time as the balancer's sentences have it.
var rfc3339 = regexp.MustCompile(` (\d{4}-\d\d-\d\d)T(\d\d:\d\d:\d\d)Z`)

// inOneFormat gives the times in a sentence of the balancer the timeFormat.
func inOneFormat(sentence string) string { return rfc3339.ReplaceAllString(sentence, " $1 $2 UTC") }

// bar returns the points of a horizontal line for a part of a whole, from 0 to 100.
func bar(from, to, whole float64) string {
	if whole <= 0 || to <= from {
		return ""
	}
	return fmt.Sprintf("%.1f,5 %.1f,5", 100*from/whole, 100*to/whole)
}
