package auth

import "slices"

// Matches reports whether one of a right's patterns, as the contract reports them, covers a name.
func Matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(text string) bool { return newPattern(text).matches(name) })
}
