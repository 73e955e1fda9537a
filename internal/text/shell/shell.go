// Package shell formats the commands that error messages suggest, so that a user can paste them into a POSIX shell.
package shell

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	plainWord = regexp.MustCompile(`^[\w./:,@-][\w./:,@~-]*$`)
	command   = regexp.MustCompile(`"reparto (?:[\w ./:,@~-]|'[^']*'|\\'|"\$\(printf '[\\0-7]+'\)")+"`)
)

// Command returns the command line "reparto name arguments flags", within double quotes. flags has the names and the
// values of the flags, as separate words.
func Command(name string, arguments []string, flags ...string) string {
	return `"` + Line(Arguments(name, arguments, flags...)) + `"`
}

// Arguments returns the words of that command line after "reparto".
func Arguments(name string, arguments []string, flags ...string) []string {
	if slices.ContainsFunc(arguments, func(a string) bool { return strings.HasPrefix(a, "-") }) {
		return slices.Concat(strings.Fields(name), flags, []string{"--"}, arguments)
	}
	return slices.Concat(strings.Fields(name), arguments, flags)
}

// Line returns the command line for a result of Arguments, with further flags.
func Line(arguments []string, flags ...string) string {
	end := slices.Index(arguments, "--")
	if end < 0 {
		end = len(arguments)
	}
	words := slices.Concat([]string{"reparto"}, arguments[:end], flags, arguments[end:])
	for i := range words {
		words[i] = Word(words[i])
	}
	return strings.Join(words, " ")
}

// Word returns the text as one shell argument, with quotes if it needs them. So that users can copy the result, it has
// only printable characters. It also never has two spaces in a row, because a browser would show them as one.
func Word(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	var b strings.Builder
	for i, r := range text {
		switch {
		case r == '\'':
			b.WriteString(`'\''`)
		case r == ' ' && strings.HasSuffix(text[:i], " "):
			b.WriteString(`'' `)
		case strconv.IsPrint(r):
			b.WriteRune(r)
		default:
			b.WriteString(`'"$(printf '`)
			for _, c := range []byte(string(r)) {
				fmt.Fprintf(&b, `\%03o`, c)
			}
			b.WriteString(`')"'`)
		}
	}
	return "'" + b.String() + "'"
}

// CutCommand splits a message into the first quoted "reparto ..." command and the text on either side. The caller must
// print the command unchanged, so that users can paste it. If there is no command, `before` is the whole message.
func CutCommand(message string) (before, found, after string) {
	at := command.FindStringIndex(message)
	if at == nil {
		return message, "", ""
	}
	return message[:at[0]], message[at[0]:at[1]], message[at[1]:]
}
