package sim

import (
	"slices"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/engine/problem"
	"reparto/internal/test/testkit"
)

// An application simulates the replicas of a user's service, each with an embedded balancer. The tests enqueue
// long-running tasks at the first replica, and the last replica's worker runs them.
type application struct {
	*scene
	replicas []*replica
	ids      []string
}

// playApplications runs a script twice: with a single replica, and with an additional web replica that runs no tasks.
func playApplications(t *testing.T, script func(*application)) {
	for name, webs := range map[string][]*replica{"one replica": nil, "web and worker": {{}}} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *scene) {
				s.linked = true
				a := &application{scene: s, replicas: append(webs, &replica{functions: []string{"f"}})}
				for i, r := range a.replicas {
					r.start(s, i)
				}
				a.ids = s.enqueue(a.replicas[0].member, 6, "f", 20*time.Minute)
				s.awaitRuns(1, a.ids...)
				script(a)
			})
		})
	}
}

func (a *application) last() *replica { return a.replicas[len(a.replicas)-1] }

// crash kills the last replica, restarts it after downtime, and waits until a task has started again. The returned
// function counts the starts of tasks since the crash.
func (a *application) crash(downtime time.Duration) (begun func() int) {
	runs := func() (n int) {
		for _, id := range a.ids {
			n += a.runsOf(id)
		}
		return n
	}
	before := runs()
	a.last().kill()
	a.last().Close()
	time.Sleep(downtime)
	a.last().start(a.scene, len(a.replicas)-1)
	for began := time.Now(); runs() == before; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			a.Fatal("no task begins again")
		}
	}
	return func() int { return runs() - before }
}

func (a *application) wantAllAfter(wait time.Duration, begun func() int) {
	a.Helper()
	time.Sleep(wait)
	if begun() != len(a.ids) {
		a.Fatalf("%d of %d tasks have begun within %v of the first", begun(), len(a.ids), wait)
	}
}

func (a *application) reportsIsolation() bool {
	info, err := a.replicas[0].server.Inspect()
	a.check(err)
	return slices.ContainsFunc(info.Stalls, func(s problem.Stall) bool { return s.Kind == problem.Isolation })
}

func TestReplica_KilledWhileItDrains_BlamesNoTask(t *testing.T) {
	playApplications(t, func(a *application) {
		for range 11 {
			a.last().drain()
			time.Sleep(500 * time.Millisecond)
			a.wantAllAfter(time.Second, a.crash(time.Second))
		}
	})
}

func TestReplica_KilledThreeTimes_IsolatesBrieflyAndSaysSo(t *testing.T) {
	playApplications(t, func(a *application) {
		for range 2 {
			a.wantAllAfter(time.Second, a.crash(time.Second))
			time.Sleep(time.Minute)
		}
		begun := a.crash(time.Second)
		time.Sleep(5 * time.Second)
		if begun() != 1 || !a.reportsIsolation() {
			a.Errorf("%d tasks have begun; isolation is reported: %t", begun(), a.reportsIsolation())
		}
		a.wantAllAfter(20*time.Second, begun)
		if a.reportsIsolation() {
			a.Error("isolation is still reported")
		}
	})
}

func TestReplica_DownForLong_ThatTimeIsNoPartOfTheAttempt(t *testing.T) {
	playApplications(t, func(a *application) {
		const lived = 10 * time.Second
		for range 2 {
			a.wantAllAfter(lived, a.crash(time.Second))
		}
		a.crash(2 * time.Minute)
		stored, err := a.store.Get(a.Context(), a.ids[0])
		a.check(err)
		lost := stored.Attempts[2]
		if took := lost.Ended.Sub(lost.Started); took < lived || took > lived*4/3 {
			a.Errorf("an attempt of %v counts as %v", lived, took)
		}
	})
}

func TestReplica_TaskKillsItAfterTheBriefIsolation_FailsAlone(t *testing.T) {
	testkit.Long(t)
	playApplications(t, func(a *application) {
		poison := client.DurableTask{ID: "poison", Function: "f", Payload: []byte("45s")}
		_, err := a.replicas[0].Enqueue(a.Context(), poison)
		a.check(err)
		crashes := superviseReplicas(a.scene, diceOf(1, "slow"), a.replicas, append(a.ids, poison.ID), 20*time.Minute)
		for _, id := range a.ids {
			_, err := a.outcome(a.replicas[0].member, id)
			a.check(err)
		}
		if _, err := a.outcome(a.replicas[0].member, poison.ID); reasonOf(err) != "WORKER_LOST" || crashes != 10 {
			a.Errorf("the poison has ended with %v after %d crashes; want WORKER_LOST after 10", err, crashes)
		}
	})
}
