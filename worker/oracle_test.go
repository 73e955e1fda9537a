package worker_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

var (
	oracleFirst = flag.Uint64("oracle.first", 1, "the first seed of the generated handlers")
	oracleCount = flag.Uint64("oracle.count", 0, "how many handlers to generate; 0: the usual number")
	oracleLog   = flag.Bool("oracle.log", false, "show the passes of the generated handlers that go wrong")
)

// A trial runs one generated handler against a real balancer, kills it at random points, and judges it.
type trial struct {
	program *node
	// earlier, unless nil, is performed in a life before that of program.
	earlier *node
	// deployAt is the first attempt that runs the changed handler; 0: none does.
	deployAt   int
	goroutines sync.WaitGroup // the losers of races

	mu   sync.Mutex
	dice *rand.Rand
	// kills is how many more passes may be killed.
	kills   int
	current *pass
	decided choices        // those on which the handler has acted
	tries   map[string]int // calls of each step's function
	// finished has the pass in which a step's function has succeeded, unless that was cut off before the save.
	finished map[string]*pass
	stored   map[string]bool
	taken    map[string]string // by the ID of each signal, the name under which the handler has got it
	// doomedCalls counts the calls of a step that never succeeds, by how many names the run had saved.
	doomedCalls map[int]int
	faults      []string
	history     []string
	// judged counts the comparisons of an act with an earlier one; excused, the steps that were cut off.
	judged, excused int
	// cleanUps are those that have run.
	cleanUps []string
	// isWarned means that the worker's log has named a kept failure, and isStuck that the run has then failed.
	isWarned, isStuck bool
}

// Write takes the log of the handler's worker.
func (t *trial) Write(line []byte) (int, error) {
	t.locked(func() { t.isWarned = t.isWarned || strings.Contains(string(line), "StepOptions.RepeatFailure") })
	return len(line), nil
}

// A pass is one assignment. Once it is dead, nothing that it does reaches the balancer or has an effect.
type pass struct {
	trial  *trial
	number int
	token  uint64
	// trial.mu guards the rest.
	dead   bool
	over   bool              // the handler has returned
	saving map[uint32]string // the names of steps, by the numbers of their saves
}

func (t *trial) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

func (t *trial) report(format string, args ...any) {
	t.locked(func() { t.faults = append(t.faults, fmt.Sprintf(format, args...)) })
}

// log needs t.mu.
func (t *trial) log(format string, args ...any) {
	if *oracleLog {
		t.history = append(t.history, time.Now().Format("04:05.000 ")+fmt.Sprintf(format, args...))
	}
}

// duration returns another time in each pass.
func (t *trial) duration() (d time.Duration) {
	t.locked(func() { d = []time.Duration{0, 0, 10, 20, 40, 400}[t.dice.IntN(6)] * time.Millisecond })
	return d
}

// act notes that the handler acts on these decisions. The caller holds t.mu.
func (t *trial) act(seen choices) {
	for name, choice := range seen {
		before, known := t.decided[name]
		if known {
			t.judged++
		}
		if known && before != choice || choice == "unwound" {
			t.faults = append(t.faults, fmt.Sprintf("the decision of %s has changed from %q to %q", name, before, choice))
		}
		t.decided[name] = choice
	}
}

// survives is a point at which the pass may be killed. The caller holds trial.mu.
func (p *pass) survives() bool {
	if t := p.trial; !p.dead && t.kills > 0 && t.dice.IntN(10) == 0 {
		t.kills--
		t.log("killed")
		p.dead = true
	}
	return !p.dead
}

// begin is called first by a step's function. It returns the number of this call.
func (p *pass) begin(n *node, seen choices) (try int, lives bool) {
	t := p.trial
	t.mu.Lock()
	defer t.mu.Unlock()
	if !p.survives() {
		return 0, false
	}
	t.log("%s begins after %v", n.name, seen)
	t.act(seen)
	switch earlier := t.finished[n.name]; {
	case earlier == nil:
	case t.stored[n.name] || !earlier.dead:
		t.faults = append(t.faults, fmt.Sprintf("the finished step %s runs again", n.name))
	default:
		t.excused++
	}
	delete(t.finished, n.name)
	t.tries[n.name]++
	return t.tries[n.name], true
}

// finish is called last by a step's function that succeeds.
func (p *pass) finish(n *node) {
	p.trial.locked(func() {
		if !p.over {
			p.trial.finished[n.name] = p
		}
		p.survives()
	})
}

func (t *trial) handle(ctx context.Context, task worker.Task) ([]byte, error) {
	var p *pass
	t.locked(func() { p = t.current })
	seen, err := p.live(ctx, task.Payload)
	t.locked(func() {
		p.over = true
		t.log("pass %d returns %v, %q", p.number, seen, err)
	})
	if err != nil {
		return nil, err
	}
	return json.Marshal(seen)
}

// live performs one life. The second acts on the decisions of the first, which are its payload.
func (p *pass) live(ctx context.Context, payload []byte) (seen choices, err error) {
	if p.trial.earlier == nil || json.Unmarshal(payload, &seen) == nil {
		return p.perform(ctx, p.trial.program, seen)
	}
	if seen, err = p.perform(ctx, p.trial.earlier, nil); err != nil {
		return nil, err
	}
	return nil, worker.BeginAgainJSON(ctx, seen)
}

func (t *trial) child(_ context.Context, task worker.Task) ([]byte, error) {
	var seen choices
	if json.Unmarshal(task.Payload, &seen) == nil {
		t.locked(func() { t.act(seen) })
	}
	time.Sleep(t.duration())
	return task.Payload, nil
}

// mortalStream is the stream of the handler's worker. It shows the balancer a dead pass as given back.
type mortalStream struct {
	grpc.ClientStream
	trial *trial
}

func (s mortalStream) SendMsg(m any) error {
	t, frame := s.trial, proto.CloneOf(m.(*pb.WorkRequest))
	t.locked(func() {
		for i, save := range frame.GetSaves() {
			if !t.current.survives() {
				frame.Saves[i] = &pb.Save{Token: save.GetToken(), Number: save.GetNumber()}
				continue
			}
			t.log("save %v %v %v, and a record of %d bytes",
				save.GetSteps(), save.GetChildren(), save.GetWait(), len(save.GetJournal()))
			for _, step := range save.GetSteps() {
				t.current.saving[save.GetNumber()] = step.GetName()
			}
		}
		for i, r := range frame.GetTaskResults() {
			if !t.current.survives() {
				failure := &pb.Failure{Reason: "CANCELLED", Retry: true}
				frame.TaskResults[i] = &pb.TaskResult{TaskId: r.GetTaskId(), Token: r.GetToken(), Failure: failure}
			}
		}
	})
	return s.ClientStream.SendMsg(frame)
}

func (s mortalStream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return err
	}
	t, frame := s.trial, m.(*pb.WorkResponse)
	t.locked(func() {
		for _, answer := range frame.GetSaved() {
			if answer.GetToken() == t.current.token && answer.GetError() == nil {
				t.stored[t.current.saving[answer.GetNumber()]] = true
			}
			if !t.current.survives() {
				answer.Error = &pb.Error{Reason: "STALE_ASSIGNMENT"}
			}
		}
		for _, task := range frame.GetAssignTasks() {
			t.current = &pass{trial: t, number: int(task.GetAttempt()), token: task.GetToken(), saving: map[uint32]string{}}
			if t.current.deployed() {
				task.Function = deployedFunction
			}
		}
	})
	return nil
}

func newTrial(seed uint64, program *node) *trial {
	return &trial{
		program: program, dice: rand.New(rand.NewPCG(seed, 2)), kills: []int{0, 3, 12}[seed%3],
		decided: choices{}, tries: map[string]int{}, finished: map[string]*pass{}, stored: map[string]bool{},
		taken: map[string]string{}, doomedCalls: map[int]int{},
	}
}

// start enqueues the run, and returns the worker of its handler.
func (t *trial) start(s *site, attempts int) siteWorker {
	mortal := intercept(func(inner grpc.ClientStream) grpc.ClientStream { return mortalStream{inner, t} })
	handler := worker.RetryPolicy{On: []error{errDown}, If: isDown}.Wrap(t.handle)
	options := worker.Options{Log: slog.New(slog.NewTextHandler(t, nil))}
	parent := s.work(worker.Handlers{"run": handler, deployedFunction: handler}, options, mortal)
	s.work(worker.Handlers{"child": t.child, "echo": t.child, "clean-up": t.cleanUp}, worker.Options{Slots: 4})
	s.ok(errorOf(s.Enqueue(s.Context(), client.DurableTask{
		Function: "run", ID: "run", TTL: 10 * time.Minute, MaxAttempts: attempts,
		Backoff: client.Backoff{Initial: 100 * time.Millisecond, Multiplier: 1},
	})))
	return parent
}

func (t *trial) run(s *site) {
	parent := t.start(s, 30)
	sent := make(chan []string, 1)
	go func() { sent <- t.send(s.Context(), s) }()
	var seen choices
	if outcome, err := s.Wait(s.Context(), "run"); err != nil {
		t.locked(func() { t.isStuck = t.isWarned })
		if !t.isStuck {
			t.report("the run has no result, and the log names no kept failure: %v", err)
		}
	} else {
		s.ok(json.Unmarshal(outcome.Result, &seen))
		t.locked(func() { t.act(seen) })
	}
	acknowledged := <-sent
	parent.stop()
	t.goroutines.Wait()
	if t.isStuck {
		return
	}
	t.judgeSignals(s, acknowledged)
	t.locked(func() {
		for _, id := range t.cleanUps {
			t.faults = append(t.faults, fmt.Sprintf("the clean-up %s has run", id))
		}
	})
}

func TestRun_GeneratedHandlersAreInterrupted_KeepTheirDecisions(t *testing.T) {
	count := uint64(testkit.Scale(200, 2000))
	if *oracleCount > 0 {
		count = *oracleCount
	}
	var wrong, stuck, judged, excused int
	for seed := *oracleFirst; seed < *oracleFirst+count; seed++ {
		trial := newTrial(seed, generate(seed))
		trial.earlier = generateEarlierLife(seed)
		// In a goroutine of a new process, a panic comes back as an error.
		if !trial.program.has("panic") && (trial.earlier == nil || !trial.earlier.has("panic")) {
			trial.deployAt = int(seed % 5)
		}
		atSite(t, trial.run)
		judged += trial.judged
		excused += trial.excused
		if trial.isStuck {
			stuck++
		}
		if len(trial.faults) > 0 {
			wrong++
			t.Errorf("-oracle.first %d: %s\n%v\n%v\n%s",
				seed, trial.faults[0], trial.earlier, trial.program, strings.Join(trial.history, "\n"))
		}
	}
	t.Logf("%d of %d handlers went wrong, and %d ended with a kept failure; "+
		"%d decisions were judged, and %d repeated steps excused",
		wrong, count, stuck, judged, excused)
	if count >= 100 && (stuck == 0 || 2*stuck > int(count)) {
		t.Error("kept failures must end some runs, but most must get a result")
	}
	if count >= 100 && (excused == 0 || judged < 10*excused) {
		t.Error("the kills must cut off some steps, but leave most to be judged")
	}
}
