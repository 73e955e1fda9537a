package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMeasure_ThreeRounds_ReportsMediansAndFailures(t *testing.T) {
	rates := []float64{9000, 1000, 2000}
	works := func(context.Context, *stage) (cells, error) {
		rate := rates[0]
		rates = rates[1:]
		return cells{"rate": rate}, nil
	}
	broken := errors.New("broken")
	fails := func(context.Context, *stage) (cells, error) { return cells{"first": 1}, broken }
	of := table{
		head: "language | system", columns: []column{{"first", count}, {"rate", count}},
		rows: []row{
			{name: "Go | ours", trials: []trial{works}},
			{name: "Go | theirs", trials: []trial{fails}},
			{name: "Go | unlisted", trials: []trial{fails}, unlisted: true},
		},
	}
	var r results
	var err error
	for range 3 {
		err = r.addRound(t.Context(), of)
	}
	want := `| language | system | first | rate |
|---|---|---|---|
| Go | ours | – | 2,000 |
| Go | theirs | 1 | – |

Medians of 3 rounds. Failed measurements of Go, theirs: 3.`
	if got := of.markdown(r); got != want || !errors.Is(err, broken) {
		t.Errorf("%s\n%v; want\n%s", got, err, want)
	}
}

func TestRatios_PreviousRelease_DividesTheMedians(t *testing.T) {
	of := table{
		head: "system", columns: []column{toDone, enqueued, enqueueP50},
		rows: []row{{name: "ours", compared: true}, {name: "theirs"}},
	}
	r := results{values: map[[2]string][]float64{
		{"ours", toDone.title}: {9000, 3000, 1000}, {"ours", enqueued.title}: {5000}, {"theirs", toDone.title}: {1},
	}}
	if got := of.ratios(r); got != "" {
		t.Errorf("without a previous release: %s", got)
	}
	of.rows = append(of.rows, release("").rows(of, 1)...)
	r.values[[2]string{of.rows[2].name, toDone.title}] = []float64{2000}
	want := "\n| ours | to done | 3,000 | 2,000 | 1.50 |\n| ours | only enqueued | 5,000 | – | – |\n"
	if got := of.ratios(r); !strings.HasSuffix(got, want) {
		t.Errorf("%s\nwant at its end%s", got, want)
	}
}

func TestPublish_EachTable_HasItsPlaceInTheManual(t *testing.T) {
	const page = "docs/benchmarks.md"
	read := func(dir string) string {
		text, err := os.ReadFile(filepath.Join(dir, page))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	root := t.TempDir()
	file := filepath.Join(root, page)
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(read(top())), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, of := range allTables(1) {
		r := results{rounds: 1}
		if err := of.publish(root, "The setup.", r); err != nil {
			t.Fatal(err)
		}
		if page := read(root); !strings.Contains(page, of.markdown(r)) || strings.Count(page, "The setup.") != 1 {
			t.Errorf("%s: want the table, and the setup once, in\n%s", of.name, page)
		}
	}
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
