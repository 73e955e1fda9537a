package display

import (
	"bytes"
	"strings"
	"testing"
)

// line returns the text that a terminal shows after this output, which has no line feeds.
func line(written string) string {
	var cells []rune
	at := 0
	for _, r := range written {
		if r == '\r' {
			at = 0
			continue
		}
		if at == len(cells) {
			cells = append(cells, ' ')
		}
		cells[at] = r
		at++
	}
	return strings.TrimSpace(string(cells))
}

func TestBar_SharedTerminal_GivesWayToResults(t *testing.T) {
	for _, total := range []int{-1, 3} {
		var out bytes.Buffer
		b := drawBar(&out, true, "sum", total)
		b.Add()
		b.Add() // too soon to be drawn again
		if got := line(out.String()); !strings.HasPrefix(got, "sum") && !strings.Contains(got, " sum ") || !strings.Contains(got, "(1/") {
			t.Errorf("it shows %q", got)
		}
		b.HideForResults()
		if got := line(out.String()); got != "" {
			t.Errorf("hidden, it shows %q", got)
		}
		b.Show()
		if got := line(out.String()); !strings.Contains(got, "(2/") {
			t.Errorf("back again, it shows %q", got)
		}
		b.Close()
		if got := line(out.String()); got != "" {
			t.Errorf("closed, it shows %q", got)
		}
	}
}

func TestBar_ResultsElsewhere_Stays(t *testing.T) {
	var out bytes.Buffer
	b := drawBar(&out, false, "sum", -1)
	b.Add()
	b.HideForResults()
	if got := line(out.String()); !strings.Contains(got, "(1/") {
		t.Errorf("it shows %q", got)
	}
	b.Hide() // as before an error on the same terminal
	if got := line(out.String()); got != "" {
		t.Errorf("hidden, it shows %q", got)
	}
}

func TestBar_NoTerminal_IsNotDrawn(t *testing.T) {
	var out bytes.Buffer
	b := NewBar(&out, &out, "sum", 100, true)
	if b != nil {
		t.Error("there is one")
	}
	b.Add()
	b.Show()
	b.Hide()
	b.Close()
}
