package main

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/test/testkit"
)

// sample returns options under which each test of a package in testdata is quick.
func sample(name string) options {
	return options{runs: 5, quickRuns: 15, quickLimit: time.Hour, parallel: 1, packages: []string{"./testdata/" + name}}
}

func TestRun_SteadyTests_RunAsOftenAsAskedUnderVariedConditions(t *testing.T) {
	testkit.Long(t)
	for name, c := range map[string]struct {
		change func(*options)
		want   map[string]int
	}{
		"quick":    {func(*options) {}, map[string]int{"quick": 15, "example": 15}},
		"slow":     {func(o *options) { o.quickLimit = 0 }, map[string]int{"quick": 5, "example": 5}},
		"selected": {func(o *options) { o.pattern = "Long" }, map[string]int{"long": 15}},
	} {
		t.Run(name, func(t *testing.T) {
			notes := filepath.Join(t.TempDir(), "runs")
			t.Setenv("REPARTO_TEST_RUNS", notes)
			o := sample("steady")
			c.change(&o)
			if err := run(t.Context(), o, t.Output()); err != nil {
				t.Fatal(err)
			}

			text, err := os.ReadFile(notes)
			if err != nil {
				t.Fatal(err)
			}
			runs, processors, orders := map[string]int{}, map[string]bool{}, map[string]bool{}
			for line := range strings.Lines(string(text)) {
				fields := strings.Fields(line)
				runs[fields[0]]++
				processors[fields[1]] = true
				orders[fields[2]] = true
			}
			if !maps.Equal(runs, c.want) {
				t.Errorf("the runs are %v, want %v", runs, c.want)
			}
			if got := slices.Sorted(maps.Keys(processors)); !slices.Equal(got, []string{"1", "2", "8"}) {
				t.Errorf("the tests have had %v processors, want 1, 2 and 8", got)
			}
			if len(orders) < 2 {
				t.Errorf("all rounds have had one order: %v", orders)
			}
		})
	}
}

func TestRun_Trouble_FailsAndSaysWhy(t *testing.T) {
	testkit.Long(t)
	unmatched := sample("steady")
	unmatched.pattern = "Typo"
	for name, c := range map[string]struct {
		options
		want []string
	}{
		"flaky":           {sample("flaky"), []string{"TestFlaky failed 5 of 15 runs", "-test.shuffle=", "the second run"}},
		"outside a test":  {sample("leaking"), []string{"without a failed test", "a goroutine is left"}},
		"no test":         {unmatched, []string{"no test has run"}},
		"unknown package": {sample("absent"), []string{"list the packages", "absent"}},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			err := run(t.Context(), c.options, &out)
			if err == nil {
				t.Fatalf("it has passed:\n%s", &out)
			}
			for _, want := range c.want {
				if !strings.Contains(out.String()+err.Error(), want) {
					t.Errorf("want %q in:\n%s%v", want, &out, err)
				}
			}
		})
	}
}

func TestTally_Durations_OnlySlowTestsAreFinished(t *testing.T) {
	passed := func(test string, seconds float64) event { return event{Action: "pass", Test: test, Elapsed: seconds} }
	results := newTally()
	results.add(outcome{events: []event{
		passed("TestSlow", 0.05),
		passed("TestDisturbed", 3), passed("TestDisturbed", 0.01), passed("TestDisturbed", 2),
		passed("TestParallel/a", 0.03), passed("TestParallel/b", 0.03), passed("TestParallel", 0),
		passed("TestNested/a/b", 0.03), passed("TestNested/a", 0.03), passed("TestNested", 0.03),
	}})
	got, want := results.finished(50*time.Millisecond, 100), []string{"TestParallel", "TestSlow"}
	if !slices.Equal(got, want) {
		t.Errorf("finished are %v, want %v", got, want)
	}
}

func TestRound_FinishedTests_SkipsNoTestWithASimilarName(t *testing.T) {
	arguments := round{skip: []string{"TestA", "TestB"}}.arguments()
	skip := regexp.MustCompile(strings.TrimPrefix(arguments[len(arguments)-1], "-test.skip="))
	for name, want := range map[string]bool{
		"TestA": true, "TestB": true, "TestA_More": false, "TestB_More": false, "TestMyTestA": false, "TestMyTestB": false,
	} {
		if got := skip.MatchString(name); got != want {
			t.Errorf("%v skips %s: %v", skip, name, got)
		}
	}
}
