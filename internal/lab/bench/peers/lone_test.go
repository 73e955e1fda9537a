package main

import (
	"maps"
	"slices"
	"testing"
	"time"
)

func TestLoneCells_CallsAndStarts_CountFromTheBeginningOfEachCall(t *testing.T) {
	var calls []timedCall
	var starts []time.Duration
	for i := range 200 {
		began, took := time.Duration(i)*time.Second, time.Duration(200-i)*time.Microsecond
		calls = append(calls, timedCall{began, began + took})
		starts = append(starts, began+2*took)
	}
	got, err := loneCells(calls, starts)
	want := cells{enqueueP50.title: 100, enqueueP99.title: 198, handlerP50.title: 200, handlerP99.title: 396}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	starts[7] = starts[6]
	if _, err := loneCells(calls, starts); err == nil {
		t.Error("a job that ran twice is not reported")
	}
}

func TestStartLog_TwoLoads_ReportsEachAtItsEnd(t *testing.T) {
	var sizes []int
	report := func(_ string, times any) { sizes = append(sizes, len(times.([]time.Duration))) }
	log := startLog{report: report, loads: []int{2, 3}}
	for range 6 {
		log.add()
	}
	if !slices.Equal(sizes, []int{2, 3}) {
		t.Errorf("the reports have %v starts", sizes)
	}
}
