package main

import (
	"slices"
	"strings"
	"testing"
)

func TestChoicesSummary_EachHalf_HasRatiosToItsOwnReparto(t *testing.T) {
	at := func(name, point string, rate float64) result {
		return result{Row: name, Point: point, sample: sample{report: report{Rate: rate}}}
	}
	g := choicesSummary(
		[]result{at(base, "64", 1000), at(natsBlocking.name, "64", 500)},
		[]contender{repartoFile, riverQueue, celery},
		[]result{at(repartoFile.name, toDone, 400), at(riverQueue.name, toDone, 100)})
	var got []string
	for _, line := range g.body {
		got = append(got, strings.Join(line, "|"))
	}
	want := []string{
		"**Calls**|||||", base + "|never||1,000||", natsBlocking.name + "|never||500 (0.50)||",
		"**Durable tasks**|||||", "Reparto|" + eachWrite + "||||400", "River|" + eachWrite + "||||100 (0.25)",
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
