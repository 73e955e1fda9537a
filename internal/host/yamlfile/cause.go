package yamlfile

import (
	"bytes"
	"fmt"
	"regexp"
)

// causes are what editors and copying put into a file, and the parser's errors don't name.
var causes = []struct {
	form   *regexp.Regexp
	remedy string
}{
	{regexp.MustCompile("(?m)^```"), "is the fence of a Markdown block: remove it"},
	{regexp.MustCompile(`(?m)^ *\t[ \t]*[^#\s]`), "is indented with a tab: use spaces"},
	{regexp.MustCompile(`(?m)(^ *|:)\x{A0}`), "has a no-break space: type an ordinary one"},
	{regexp.MustCompile(`"(\w+:)?[A-Za-z]:\\[^\\]`), `has a Windows path in double quotes, where \ begins an escape: use single quotes`},
	{regexp.MustCompile(`\x{FFFD}|\x00`), "is not UTF-8: save the file as UTF-8"}, // U+FFFD matches any invalid byte
}

// likelyCause continues the message of a syntax error; it returns "" if it finds no known cause.
func likelyCause(text []byte) string {
	for _, c := range causes {
		if at := c.form.FindIndex(text); at != nil {
			return fmt.Sprintf("; line %d %s", bytes.Count(text[:at[0]], []byte("\n"))+1, c.remedy)
		}
	}
	return ""
}
