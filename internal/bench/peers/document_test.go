package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestWrite_NewPlot_IsLinkedFromTheLabDiary(t *testing.T) {
	docs := t.TempDir()
	page := filepath.Join(docs, "lab", "benchmarks.md")
	if err := os.Mkdir(filepath.Dir(page), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(page, []byte("<!-- bench-peers:live -->\n"+closing), 0o644); err != nil {
		t.Fatal(err)
	}
	one := result{Row: "one", Point: "1", sample: sample{report: report{Rate: 1000}}}
	d := document{title: "a title", plots: []plotted{{
		name: "rate", title: "Tasks a second", rows: []string{"one"}, points: []string{"1"},
		results: []result{one}, value: func(r result) float64 { return r.Rate },
	}}}
	if err := d.write(docs, "live", machine{}, "| a table |"); err != nil {
		t.Fatal(err)
	}
	if links := checkPlots(t, page); links != 1 {
		t.Errorf("%d links to plots, want 1", links)
	}
}

func TestLabDiary_EachPart_HasItsMarkers(t *testing.T) {
	page := filepath.Join(top(), "docs", "lab", "benchmarks.md")
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range strings.Split(allParts, ",") {
		if _, err := replaced(string(text), name, "new"); err != nil {
			t.Error(err)
		}
	}
	if checkPlots(t, page) == 0 {
		t.Error("no links to plots")
	}
}

// checkPlots checks that the plots linked from a page exist, and returns their number.
func checkPlots(t *testing.T, page string) int {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	links := regexp.MustCompile(`!\[.*\]\((.*)\)`).FindAllStringSubmatch(string(text), -1)
	for _, link := range links {
		if _, err := os.Stat(filepath.Join(filepath.Dir(page), link[1])); err != nil {
			t.Errorf("a broken link: %v", err)
		}
	}
	return len(links)
}

func TestReplaced_OtherText_IsUnchanged(t *testing.T) {
	page := "before\n<!-- bench-peers:live -->\nold\n<!-- /bench-peers -->\nbetween\n<!-- bench-peers:open -->\n<!-- /bench-peers -->\nafter\n"
	got, err := replaced(page, "live", "new\n")
	if want := strings.Replace(page, "old", "new", 1); err != nil || got != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
	if again, err := replaced(got, "live", "new\n"); err != nil || again != got {
		t.Errorf("a second time: %q, %v", again, err)
	}
	for _, broken := range []string{"nothing", "<!-- bench-peers:live -->\nold"} {
		if got, err := replaced(broken, "live", "new"); err == nil {
			t.Errorf("%q became %q", broken, got)
		}
	}
}

// A round counts only if both systems have a result.
func TestRatios_SeveralRounds_ComparedWithinRound(t *testing.T) {
	rate := func(r result) float64 { return r.Rate }
	at := func(round int, rate float64) result {
		return result{Round: round, sample: sample{report: report{Rate: rate}}}
	}
	of, base := []result{at(0, 10), at(1, 300), at(2, 50)}, []result{at(0, 10), at(2, 100), at(3, 1)}
	if got, want := ratio(of, base, rate), "0.75 (0.50 to 1.00)"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got := ratio(of, nil, rate); got != "" {
		t.Errorf("%q without a base", got)
	}
}

func TestNumbers_Formatted_AreReadable(t *testing.T) {
	for v, want := range map[float64]string{0: "0", 999.4: "999", 1234: "1,230", 99950: "100,000", 1234567: "1,230,000"} {
		if got := count(v); got != want {
			t.Errorf("%v is written %s, want %s", v, got, want)
		}
	}
	for us, want := range map[float64]string{12.3: "12 µs", 1234: "1.2 ms", 45678: "46 ms", 12e6: "12 s"} {
		if got := duration(us); got != want {
			t.Errorf("%v µs are written %s, want %s", us, got, want)
		}
	}
}

func TestLatencies_Recorded_CountOnce(t *testing.T) {
	l := newLatencies()
	for i := range 1000 {
		l.record(i, shortest*1000*10) // 10 ms
	}
	l.record(5, 2*longest) // counts as longest
	n, q := l.sum()
	if n != 1001 || q.P50 < 9_990 || q.P50 > 10_020 || q.P999 > 10_020 {
		t.Errorf("%d, %+v", n, q)
	}
}
