package main

import (
	"slices"
	"testing"
	"time"
)

func TestShuffled_PreviousRelease_RunsBesideToday(t *testing.T) {
	rows := []row{{name: "a"}, {name: "b"}, {name: "c"}, {name: previousPrefix + "a"}}
	for range 50 {
		order := shuffled(rows)
		place := func(name string) int { return slices.IndexFunc(order, func(r row) bool { return r.name == name }) }
		distance := place("a") - place(previousPrefix+"a")
		if len(order) != len(rows) || max(distance, -distance) != 1 {
			t.Fatalf("the order is %v", order)
		}
	}
}

func TestLasting_BulkLoad_FillsTheTimeWithWholeCalls(t *testing.T) {
	bulk := jobLoad{Batch: 1000}
	for rate, want := range map[float64]int{20_000: 100, 10: 1} {
		if got := bulk.lasting(5*time.Second, rate).Calls; got != want {
			t.Errorf("at %v tasks a second: %d calls, want %d", rate, got, want)
		}
	}
}
