// Package paging converts paged listings into iterators.
package paging

import "iter"

// Size is how many entries to request per page: the most that a balancer allows.
const Size = 1000

// All yields the entries of all pages, converted by convert. fetch returns the page for
// token, which is "" for the first page, and the token of the next page, which is ""
// after the last. A page may be empty without being the last. The loop ends at the first
// error.
func All[W, T any](fetch func(token string) (page []W, next string, err error), convert func(W) T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for token := ""; ; {
			page, next, err := fetch(token)
			if err != nil {
				var none T
				yield(none, err)
				return
			}
			for _, w := range page {
				if !yield(convert(w), nil) {
					return
				}
			}
			if token = next; token == "" {
				return
			}
		}
	}
}
