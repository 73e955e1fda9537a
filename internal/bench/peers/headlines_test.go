package main

import (
	"strings"
	"testing"
)

func TestBadDayHeadline_Results_NamesTheWorstOfAllDays(t *testing.T) {
	r := results{values: map[[2]string][]float64{}}
	for _, d := range daysWithRightSlots {
		r.values[[2]string{d.rowName(rightSlots), recommendedReparto}] = []float64{1}
	}
	r.values[[2]string{"right | one freezes", recommendedReparto}] = []float64{0.1, 0.7, 0.9}
	r.values[[2]string{"right | cache hits, with a backlog", recommendedReparto}] = []float64{0.35}
	got := badDayHeadline(r)
	for _, want := range []string{"70 % of the possible calls", "(one freezes)", "no spare slots, 35 % do"} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in: %s", want, got)
		}
	}
	delete(r.values, [2]string{"right | one hangs", recommendedReparto})
	if got := badDayHeadline(r); !strings.Contains(got, "– of the possible calls") {
		t.Errorf("a day has failed, so want no figure in: %s", got)
	}
}

func TestStreamsHeadline_Delays_ExcludeThatOfTheSource(t *testing.T) {
	r := results{values: map[[2]string][]float64{
		{"200 | none", pieceDelay.title}:                          {70},
		{"200 | Reparto, a handler of the SDK", pieceDelay.title}: {250},
	}}
	if got := streamsHeadline(r); !strings.Contains(got, "each piece by 180 µs") {
		t.Error(got)
	}
}
