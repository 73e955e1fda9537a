package parse

import (
	"strings"

	"github.com/agnivade/levenshtein"
)

// Nearest returns the known name that was probably meant by an unknown one; "" if none is near.
// Letter case, hyphens and underscores make no difference.
func Nearest(name string, known []string) (nearest string) {
	if len(name) > maxLen {
		return ""
	}
	name = folded(name)
	least := min(3, max(len(name)/3, min(len(name)-1, 2))) + 1
	containing := ""
	for _, k := range known {
		if d := levenshtein.ComputeDistance(name, folded(k)); d < least {
			nearest, least = k, d
		}
		if containing == "" && len(name) >= 3 && strings.Contains(folded(k), name) {
			containing = k
		}
	}
	if nearest == "" {
		return containing
	}
	return nearest
}

// Suggestion returns "; is NAME meant?" for the nearest known name, to continue an error's
// message; "" if none is near.
func Suggestion(name string, known []string) string {
	if near := Nearest(name, known); near != "" {
		return "; is " + near + " meant?"
	}
	return ""
}

// Word returns the one of the words that s is, apart from letter case, hyphens and underscores.
func Word(s string, words []string) (word string, ok bool) {
	for _, w := range words {
		if folded(w) == folded(s) && (w != "" || strings.TrimSpace(s) == "") {
			return w, true
		}
	}
	return "", false
}

var separators = strings.NewReplacer("-", "", "_", "")

func folded(name string) string { return separators.Replace(strings.ToLower(strings.TrimSpace(name))) }
