package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestWrite_Results_ReplaceTheTableAndItsNote(t *testing.T) {
	docs := t.TempDir()
	page := filepath.Join(docs, "benchmarks.md")
	if err := os.WriteFile(page, []byte("<!-- bench-peers:live -->\nFrom an earlier version.\n"+closing), 0o644); err != nil {
		t.Fatal(err)
	}
	at := func(name, point string, rate float64, lost uint64) result {
		r := report{Rate: rate, Lost: lost, quantiles: quantiles{P50: 200, P99: 3000}}
		return result{Row: name, Point: point, sample: sample{report: r, BrokerPeak: 20 << 20}}
	}
	p := part{
		name: headline, title: "a title", axis: "in flight", base: "ours", rows: []row{{name: "ours"}, {name: "theirs"}},
		points: []point{{Label: "1", InFlight: 1}, {Label: "64", InFlight: 64}},
	}
	d := p.document([]result{at("ours", "1", 1000, 0), at("ours", "64", 8000, 0), at("theirs", "1", 500, 2)})
	if err := d.write(docs, headline, machine{rounds: 1}); err != nil {
		t.Fatal(err)
	}
	want := `<!-- bench-peers:live -->
A title.

| in flight | 1: tasks/s | p50 | 64: tasks/s | p99 | memory |
| --- | --- | --- | --- | --- | --- |
| ours | 1,000 | 200 µs | 8,000 | 3.0 ms | 20 MiB |
| theirs | 500 (0.50) | 200 µs |  |  |  |

![Tasks a second, by in flight](plots/live-rate.svg)

Lost or failed tasks: 2 with theirs. One round `
	if got, err := os.ReadFile(page); err != nil || !strings.HasPrefix(string(got), want) {
		t.Errorf("the page is\n%s\n%v; want it to begin with\n%s", got, err, want)
	}
	checkPlots(t, page)
}

func TestOpenSummary_MissingLoads_HaveEmptyCells(t *testing.T) {
	r := report{Rate: 900, Refused: 300, quantiles: quantiles{P99: 3000}}
	g := openSummary([]string{"ours"}, []string{"50 %", "120 %"}, []result{{Row: "ours", Point: "120 %", sample: sample{report: r, BrokerPeak: 20 << 20}}})
	if got, want := strings.Join(g.body[0], "|"), "ours||||900|3.0 ms|300|20 MiB"; got != want || len(g.head) != len(g.body[0]) {
		t.Errorf("%q under %q, want %q", got, g.head, want)
	}
}

func TestDurableSummary_OtherSystems_AreMultiplesOfTheFirst(t *testing.T) {
	at := func(name string, rate float64) result {
		return result{Row: name, Point: "enqueue", sample: sample{report: report{Rate: rate}}}
	}
	d := durableDocument([]contender{{name: "ours"}, {name: "theirs"}, {name: "failed"}}, []load{{name: "enqueue"}}, []result{at("ours", 2000), at("theirs", 500)})
	if got, want := strings.Join(d.summary.body[0], "|"), "enqueue|2,000|0.25|"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestPage_EachPart_HasItsMarkers(t *testing.T) {
	page := filepath.Join(top(), "docs", "benchmarks.md")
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
