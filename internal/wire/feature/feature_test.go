package feature

import (
	"slices"
	"testing"
)

func TestNames_OldestBalancer_DecidesWhichReleasesAreAnnounced(t *testing.T) {
	for oldest, want := range map[int][]string{11: nil, 12: {"0.12"}, 14: {"0.12", "0.13", "0.14"}} {
		if got := ForClients(oldest); !slices.Equal(got, slices.Concat(OfClients, want)) {
			t.Errorf("beside %d, clients get %q", oldest, got)
		}
		if got := ForWorkers(oldest); !slices.Equal(got, slices.Concat(OfWorkers, want)) {
			t.Errorf("beside %d, workers get %q", oldest, got)
		}
	}
}

// 0.11.0 knows 39 names, and its workers 8. Its own SDKs check the spelling, in internal/test/compat.
func TestNames_OfOptions_AreThoseOfTheLastRelease(t *testing.T) {
	distinct := slices.Compact(slices.Sorted(slices.Values(slices.Concat(OfClients, OfWorkers))))
	if len(distinct) != 39 || len(OfClients) != 39 || len(OfWorkers) != 8 {
		t.Errorf("%d names for clients, %d for workers, and %d in all", len(OfClients), len(OfWorkers), len(distinct))
	}
}
