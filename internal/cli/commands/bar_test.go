package commands

import (
	"bytes"
	"os"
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
		b.add()
		b.add() // too soon to be drawn again
		if got := line(out.String()); !strings.HasPrefix(got, "sum") && !strings.Contains(got, " sum ") || !strings.Contains(got, "(1/") {
			t.Errorf("it shows %q", got)
		}
		b.hideForResults()
		if got := line(out.String()); got != "" {
			t.Errorf("hidden, it shows %q", got)
		}
		b.show()
		if got := line(out.String()); !strings.Contains(got, "(2/") {
			t.Errorf("back again, it shows %q", got)
		}
		b.close()
		if got := line(out.String()); got != "" {
			t.Errorf("closed, it shows %q", got)
		}
	}
}

func TestBar_ResultsElsewhere_Stays(t *testing.T) {
	var out bytes.Buffer
	b := drawBar(&out, false, "sum", -1)
	b.add()
	b.hideForResults()
	if got := line(out.String()); !strings.Contains(got, "(1/") {
		t.Errorf("it shows %q", got)
	}
	b.hide() // as before an error on the same terminal
	if got := line(out.String()); got != "" {
		t.Errorf("hidden, it shows %q", got)
	}
}

func TestBar_NoTerminal_IsNotDrawn(t *testing.T) {
	var out bytes.Buffer
	b := newBar(&out, &out, "sum", 100, true)
	if b != nil {
		t.Error("there is one")
	}
	b.add()
	b.show()
	b.hide()
	b.close()
}

func TestBar_ResultsInPipe_IsNotDrawn(t *testing.T) {
	_, terminal, _ := openTerminal(t, 80, 24)
	results, into, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer results.Close()
	defer into.Close()
	if newBar(into, terminal, "sum", 2, false) != nil {
		t.Error("a bar is drawn where the next program of the pipe may print")
	}
	if newBar(terminal, terminal, "sum", 2, false) == nil {
		t.Error("no bar is drawn beside results on the same terminal")
	}
}
