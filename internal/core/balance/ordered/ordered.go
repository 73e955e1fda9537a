// Package ordered lists a map by pages.
package ordered

import (
	"iter"
	"slices"
)

// Keys yields the entries of a map in order of key, for listings by page. Adding a
// key is cheap: a listing sorts new keys and drops removed ones when it needs them. So
// a page costs only its own entries, unless the map has changed since the last page.
type Keys[V any] struct {
	entries map[string]V
	keys    []string // sorted; some may have left the map
	added   []string // not yet in keys, in any order
}

// Of returns the Keys of a map that is empty.
func Of[V any](entries map[string]V) Keys[V] { return Keys[V]{entries: entries} }

// minAddedToMerge is how many added keys may always wait for a listing to sort them.
// Beyond that they are sorted without one, so that short-lived keys don't accumulate.
const minAddedToMerge = 1024

// Add records a key that was put into the map.
func (o *Keys[V]) Add(key string) {
	o.added = append(o.added, key)
	if len(o.added) > max(minAddedToMerge, 2*len(o.entries)) {
		o.merge()
	}
}

// After yields the map's entries with keys greater than the given one. The map
// must not change meanwhile.
func (o *Keys[V]) After(key string) iter.Seq2[string, V] {
	if len(o.added) > 0 || len(o.keys) > 2*len(o.entries) {
		o.merge()
	}
	i, found := slices.BinarySearch(o.keys, key)
	if found {
		i++
	}
	return func(yield func(string, V) bool) {
		for _, k := range o.keys[i:] {
			if v, there := o.entries[k]; there && !yield(k, v) {
				return
			}
		}
	}
}

// merge merges the added keys into the others, and drops those that have left the map.
func (o *Keys[V]) merge() {
	slices.Sort(o.added)
	merged := make([]string, 0, len(o.entries))
	for a, b := o.keys, o.added; len(a)+len(b) > 0; {
		from := &a
		if len(a) == 0 || len(b) > 0 && b[0] < a[0] {
			from = &b
		}
		key := (*from)[0]
		*from = (*from)[1:]
		if _, there := o.entries[key]; there && (len(merged) == 0 || merged[len(merged)-1] != key) {
			merged = append(merged, key)
		}
	}
	clear(o.added)
	o.keys, o.added = merged, o.added[:0]
}
