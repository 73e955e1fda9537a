// Package display formats texts, times, errors, tables and progress for a terminal.
package display

import (
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize"

	"reparto/internal/text/shell"
	"reparto/internal/text/timespan"
)

// Clean makes untrusted text safe for a terminal: it escapes non-printing characters as
// in a Go string. An advised command without such characters stays as it is.
func Clean(s string) string {
	var b strings.Builder
	for s != "" {
		before, command, after := shell.CutCommand(s)
		if !utf8.ValidString(command) || strings.ContainsFunc(command, func(r rune) bool { return !strconv.IsPrint(r) }) {
			command = escape(command)
		}
		b.WriteString(escape(before) + command)
		s = after
	}
	return b.String()
}

func escape(s string) string {
	quoted := strconv.Quote(s)
	quoted = quoted[1 : len(quoted)-1]
	return strings.ReplaceAll(quoted, `\"`, `"`)
}

// Short cleans text and cuts it to a number of characters.
func Short(s string, most int) string {
	r := []rune(Clean(s))
	if len(r) <= most {
		return string(r)
	}
	// A part of a command, or one without its warnings, would be wrong advice.
	before, _, _ := shell.CutCommand(string(r))
	return string(r[:min(most-1, utf8.RuneCountInString(before))]) + "…"
}

func Count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}

// Oldest formats how long the oldest task has waited; empty if there is none.
func Oldest(age time.Duration) string {
	if age == 0 {
		return "-"
	}
	return timespan.Rounded(age)
}

func NameList(names []string) string { return Clean(strings.Join(names, ", ")) }

// Size formats a number of bytes with two or three digits, as in "1.5 GiB".
func Size(n int64) string { return humanize.IBytes(uint64(n)) }
