package paging

import (
	"errors"
	"slices"
	"strconv"
	"testing"
)

func TestAll_EmptyPageBetween_YieldsAllAndEndsWithTheError(t *testing.T) {
	broken := errors.New("broken")
	pages := map[string][]int{"": {1, 2}, "2": nil, "3": {3}}
	next := map[string]string{"": "2", "2": "3", "3": "4"}
	fetch := func(token string) ([]int, string, error) {
		if token == "4" {
			return nil, "", broken
		}
		return pages[token], next[token], nil
	}
	var got []string
	var last error
	for s, err := range All(fetch, strconv.Itoa) {
		if last = err; err == nil {
			got = append(got, s)
		}
	}
	if !slices.Equal(got, []string{"1", "2", "3"}) || last != broken {
		t.Errorf("%v, then %v", got, last)
	}
	for s := range All(fetch, strconv.Itoa) {
		if s == "2" {
			break // no further page may be fetched
		}
	}
}
