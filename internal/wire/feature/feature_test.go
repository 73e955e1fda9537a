package feature

import (
	"slices"
	"testing"
)

func TestNames_OldestBalancer_DecidesWhichReleasesAreAnnounced(t *testing.T) {
	for oldest, want := range map[int][]string{11: nil, 12: {"0.12"}, 14: {"0.12", "0.13", "0.14"}} {
		if got := Announced(oldest); !slices.Equal(got, want) {
			t.Errorf("beside %d, the names are %q", oldest, got)
		}
	}
}
