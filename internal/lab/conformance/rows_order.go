package conformance

import (
	"reparto/gen/reason"
	"reparto/internal/lab/conformance/script"
)

var orderRows = []Row{
	{
		"signals/several-names",
		"A receive with several names tells which one came first, and leaves the others. " +
			"Its result has a wait for each name.",
		may | announced, oldestNameWins,
	},
	{
		"signals/late-signal",
		"A receive names its timeout, so a signal that came after that stays for the next receive.",
		may | announced, lateSignalStays,
	},
	{
		"signals/late-child",
		"Of a child and its timeout, the one that ended first wins, also if the child has failed. " +
			"A child that is not `unseen` always wins.",
		may | announced, lateChildLoses,
	},
	{
		"signals/first-child",
		"A wait for any child returns the one that ended first, also if the assignment lacks its failure.",
		may | announced, firstChildWins,
	},
	{
		"signals/race",
		"Of a signal, a child and a sleep that have all ended between two passes, the first wins a race.",
		may | announced, firstWaitWins,
	},
	{
		"signals/past-time",
		"A negative sleep or timeout is sent as 0.",
		may | announced, pastTimeIsNow,
	},
}

func decisionCall(name string) script.Action {
	return script.Action{Do: "receive", Name: name, Signals: []string{"approve", "reject"}}
}

func oldestNameWins(x *scene) {
	r := x.savingWorker().newRun(decisionCall("first"), decisionCall("second"))
	r.waits("signal approve", "signal reject")
	r.signal("other", "s0", "0")
	r.signal("reject", "s1", "1")
	r.signal("approve", "s2", "2")
	for range 2 {
		r.returns("reject=1,approve=2")
	}
}

func lateSignalStays(x *scene) {
	timed := timedWait("receive", "first")
	timed.Signal = "message"
	r := x.savingWorker().newRun(timed, receiveCall("second"))
	r.waits("signal message", "sleep first~timeout")
	r.wake("first~timeout")
	r.signal("message", "s1", "1")
	r.returns("timeout,1")
}

func lateChildLoses(x *scene) {
	s := x.savingWorker()
	waiting := func() *run {
		r := s.newRun(timedWait("call", "a"), nap)
		r.waits("child a", "sleep a~timeout")
		return r
	}
	goesOn := func(r *run, want string) {
		r.waits("sleep nap")
		r.saved.Inputs[0].Unseen = false
		r.wake("nap")
		r.returns(want + ",-")
	}
	for want, unseen := range map[string]bool{"timeout": true, "out": false} {
		r := waiting()
		r.wake("a~timeout")
		r.succeed("a")
		r.saved.Inputs[0].Unseen = unseen
		goesOn(r, want)
	}
	r := waiting()
	r.succeed("a")
	r.wake("a~timeout")
	goesOn(r, "out")

	r = waiting()
	r.decline("a")
	r.wake("a~timeout")
	r.fails(reason.DependencyFailed)
}

func firstChildWins(x *scene) {
	s := x.savingWorker()
	for _, end := range []func(*run, string){(*run).succeed, (*run).decline} {
		r := s.newRun(startA, script.Action{Do: "start", Name: "b"}, script.Action{Do: "wait_any", Name: "first"})
		r.waits("child a", "child b")
		end(r, "b")
		r.succeed("a")
		r.returns("id-a,id-b,id-b")
	}
}

func firstWaitWins(x *scene) {
	s := x.savingWorker()
	race := script.Action{Do: "race", Calls: []script.Action{receiveCall("m"), {Do: "call", Name: "a"}, nap}}
	for first, want := range []string{"m:1", "a:out", "nap:-"} {
		r := s.newRun(race)
		r.waits("signal message", "child a", "sleep nap")
		ends := []func(){func() { r.signal("message", "s1", "1") }, func() { r.succeed("a") }, func() { r.wake("nap") }}
		for i := range ends {
			ends[(first+i)%len(ends)]()
		}
		r.returns(want)
	}
}

func pastTimeIsNow(x *scene) {
	s := x.savingWorker()
	for sleep, call := range map[string]script.Action{
		"nap":       {Do: "sleep", Name: "nap", AfterMs: -hourMs},
		"a~timeout": {Do: "call", Name: "a", TimeoutMs: -hourMs},
	} {
		r := s.newRun(call)
		r.advance()
		equal(x, "the sleeps", r.sleeps, map[string]int64{sleep: 0})
	}
}
