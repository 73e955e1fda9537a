package problem

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/test/testkit"
)

func listed(b *Board) (all []string) {
	facts, _ := b.List()
	for _, f := range facts {
		all = append(all, fmt.Sprint(f.Kind, " ", f.Function, " ", f.For))
	}
	return all
}

func TestBoard_Fact_ShowsAfterItsDelayAndKeepsItsAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Board
		f, g := Fact{Function: "f"}, Fact{Function: "g"}
		b.Set(NoWorker, f)
		time.Sleep(29 * time.Second)
		b.Set(NoWorker, g, f)
		if got := listed(&b); got != nil {
			t.Errorf("before the delay: %v", got)
		}
		time.Sleep(time.Second)
		b.SetDetected(Findings{StoreFails: {{}}})
		if got, want := listed(&b), []string{"store_fails  0s", "no_worker f 30s"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		b.Set(NoWorker)
		b.SetDetected(nil)
		if got := listed(&b); got != nil || b.Bytes() != 0 {
			t.Errorf("at the end: %v, with %d bytes", got, b.Bytes())
		}
	})
}

func TestBoard_EndlessLargeFacts_AreCutAndCounted(t *testing.T) {
	var b Board
	found, long := Findings{}, strings.Repeat("\xffé", 1<<16)
	for i := range 5000 {
		f := Fact{Kind: Runs, Function: fmt.Sprint(i), Details: Details("error", long)}
		found.Add(f)
		b.Fail(f, "", time.Hour)
	}
	b.SetDetected(found)
	facts, cut := b.List()
	if len(facts) != MaxOfAKind || !slices.Equal(cut, []Kind{Runs}) {
		t.Errorf("%d facts are listed, and %v are cut", len(facts), cut)
	}
	if kept := 2 * (MaxOfAKind + 1); b.Bytes() < kept*maxText || b.Bytes() > kept*3*maxText {
		t.Errorf("%d facts count as %d bytes", kept, b.Bytes())
	}
}

func TestDescribe_Limits_AreACommandOrTheKeysOfTheFile(t *testing.T) {
	for inFile, want := range map[bool]string{
		false: `too late: "reparto functions limits --max-wait 6s --balancer b:1 -- -f"`,
		true:  "too late: {max-wait: 6s} in the file of --functions",
	} {
		f := Fact{Kind: Overloaded, Function: "-f", Details: Details("max_wait", 6*time.Second, "limits_in_file", inFile)}
		d := f.Describe()
		if got := d.Advice("--balancer", "b:1"); !strings.HasSuffix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// writeFor writes the log every five seconds, after each call of report.
func writeFor(t *testing.T, l *Log, lasts time.Duration, report func(passed time.Duration)) {
	for passed := time.Duration(0); passed < lasts; passed += 5 * time.Second {
		report(passed)
		l.Write(t.Context())
		time.Sleep(5 * time.Second)
	}
}

func TestLog_ProblemComesAndGoes_IsWrittenOnceInEachPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out testkit.Output
		recovered := false
		l := &Log{Board: new(Board), To: out.Logger(slog.LevelInfo), HasRecovered: func(Fact) bool { return recovered }}
		writeFor(t, l, 15*time.Minute, func(passed time.Duration) {
			l.Board.Set(WorkerFailing)
			if passed%time.Minute == 0 {
				l.Board.Set(WorkerFailing, Fact{Function: "f", Subject: "w", Errors: []Error{{Message: "private"}}})
			}
		})
		recovered = true
		writeFor(t, l, 10*time.Minute, func(time.Duration) {})
		log := out.String()
		failing, recoveries := strings.Count(log, `in a row" worker_id=w function=f do=`), strings.Count(log, "has recovered")
		if failing != 2 || recoveries != 1 || strings.Contains(log, "private") || l.Board.Bytes() != 0 {
			t.Errorf("%d bytes are left, and the log is:\n%s", l.Board.Bytes(), log)
		}
	})
}

func TestLog_EndlessNewProblems_TakeTurnsWithinBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out testkit.Output
		l := &Log{Board: new(Board), To: out.Logger(slog.LevelInfo)}
		writeFor(t, l, 2*time.Hour, func(passed time.Duration) {
			facts := make([]Fact, 20)
			for i := range facts {
				facts[i].Subject = fmt.Sprint(passed.Truncate(10*time.Second), i)
			}
			l.Board.Set(ScheduleSkipping, facts...)
			if passed == 10*time.Second && strings.Count(out.String(), "\n") != len(facts) {
				t.Errorf("after two rounds, the log is:\n%s", &out)
			}
		})
		if len(l.pauses) != maxPauses || l.Board.Bytes() < maxPauses*pauseBytes {
			t.Errorf("%d pauses count as %d bytes", len(l.pauses), l.Board.Bytes())
		}
	})
}

func TestBoard_FactsDifferOnlyInTheirSubject_HaveTheirOwnAges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Board
		for _, subject := range []string{"a", "b"} {
			time.Sleep(time.Second)
			b.Fail(Fact{Kind: Adoption, Subject: subject}, subject, time.Minute)
		}
		if got, want := listed(&b), []string{"adoption  1s", "adoption  0s"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
