package parse

import "strings"

// The names "." and ".." are valid for tasks and functions, but clients remove them from the path
// of a URL, browsers even if the dots are escaped. So a name in a path may have a ~ before it,
// which no name contains.

// Segment returns the ID of a task as a part of a URL's path.
func Segment(id string) string {
	if id == "." || id == ".." {
		return "~" + id
	}
	return id
}

// FromSegment returns the name in an unescaped part of a URL's path.
func FromSegment(segment string) string { return strings.TrimPrefix(segment, "~") }
