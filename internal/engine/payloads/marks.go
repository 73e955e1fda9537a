package payloads

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"reparto/internal/blob"
)

// A mark is an empty object with the key marks/TAG/NUMBER-RANDOM. It says that a store of tasks uses the tag. NUMBER
// rises with each new mark of that store, and has a fixed width, so names sort by age.
const (
	markPrefix = "marks/"
	// retiredMark stays for good under a tag that no store may collect. It sorts after every other name.
	retiredMark = "retired"
)

// marks has the names of the marks in a blob store, by tag.
type marks map[string][]string

func listMarks(ctx context.Context, store blob.Store) (marks, error) {
	found := marks{}
	for info, err := range store.List(ctx, markPrefix) {
		if err != nil {
			return nil, fmt.Errorf("blob store: %w", err)
		}
		rest, isMark := strings.CutPrefix(info.Key, markPrefix)
		if !isMark {
			break
		}
		tag, name, _ := strings.Cut(rest, "/")
		found[tag] = append(found[tag], name)
	}
	return found, nil
}

func (m marks) has(tag, name string) bool { return slices.Contains(m[tag], name) }

// hasOtherTags reports whether a store has ever used the blob store with another tag than this one.
func (m marks) hasOtherTags(tag string) bool {
	for other := range m {
		if other != tag {
			return true
		}
	}
	return false
}

// hasStranger reports whether another store has written a mark under the tag of r. A mark that is older than
// r.Previous does not count: a balancer of this store may have been slow to write it, and any other store that has
// written it will find this store's mark.
func (m marks) hasStranger(r claimRecord) bool {
	oldest, _, _ := strings.Cut(r.Previous, "-")
	return slices.ContainsFunc(m[r.Tag], func(name string) bool {
		return name >= oldest && name != r.Mark && name != r.Previous
	})
}

// keysBefore returns the keys of a tag's marks that are older than the named one.
func (m marks) keysBefore(tag, name string) (keys []string) {
	for _, other := range m[tag] {
		if other < name {
			keys = append(keys, markKey(tag, other))
		}
	}
	return keys
}

func markKey(tag, name string) string { return markPrefix + tag + "/" + name }

// markAfter returns the name that follows a mark, or the first name after "".
func markAfter(name string) string {
	digits, _, _ := strings.Cut(name, "-")
	number, _ := strconv.ParseUint(digits, 10, 64)
	return fmt.Sprintf("%012d-%s", number+1, rand.Text())
}
