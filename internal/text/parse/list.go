package parse

import (
	"errors"
	"strings"
)

// List returns the names in a text, between commas, line breaks or spaces. It refuses an empty
// list, and an empty place before a name: a script may have meant a name there.
func List(s string) (names []string, err error) {
	s = strings.ReplaceAll(strings.TrimRight(s, ", \t\r\n"), "\r\n", "\n")
	for line := range strings.SplitSeq(strings.ReplaceAll(s, ",\n", ","), "\n") {
		for part := range strings.SplitSeq(line, ",") {
			words := strings.Fields(part)
			if len(words) == 0 {
				return nil, errors.New("want at least one name, and no empty line or empty place between commas")
			}
			names = append(names, words...)
		}
	}
	return names, nil
}
