package api_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/worker"
)

// A shop is a generated workflow, with a bank that honours keys. It knows what each call has done, without the
// balancer, and fails the test if a call does anything else than the plans have said.
type shop struct {
	t         *testing.T
	dice      *rand.Rand
	retention time.Duration // of children
	programs  map[string][]statement

	mu    sync.Mutex
	calls map[string]*shopCall // by their paths, as in a plan
	paths map[string]string    // of the tasks, by ID
	paid  map[string]bool      // by key
	// judged counts the cases of each kind.
	judged map[string]int
}

type statement func(context.Context) error

// shopCall is a payment or a child.
type shopCall struct {
	name, path, scope string
	// outages is how often the bank fails yet. With losesReply, it pays all the same.
	outages    int
	losesReply bool
	// afterCleanUp says that its task has registered one before.
	afterCleanUp bool

	key                        string
	succeeded, handled, undone bool
	// cutOff says that the end of its task has interrupted it.
	cutOff bool
	// These are announced by a plan, and have not happened yet.
	repeats, newKey, forgotten, trusted bool
}

func newShop(t *testing.T, seed uint64, retention time.Duration, judged map[string]int) *shop {
	s := &shop{
		t: t, dice: rand.New(rand.NewPCG(seed, 0)), retention: retention, programs: map[string][]statement{},
		calls: map[string]*shopCall{}, paths: map[string]string{}, paid: map[string]bool{}, judged: judged,
	}
	s.generate("", 0)
	return s
}

// author writes the program of one task. scope is what the paths of its calls begin with.
type author struct {
	*shop
	scope        string
	depth, names int
	hasCleanUp   bool
}

func (s *shop) generate(scope string, depth int) {
	a := &author{shop: s, scope: scope, depth: depth}
	kinds := []func() statement{a.single, a.single, a.fallback, a.fallback, a.cleanUp, a.batch}
	if depth > 0 {
		kinds = kinds[:5]
	}
	for range 1 + s.dice.IntN(3) + 2*max(1-depth, 0) {
		s.programs[scope] = append(s.programs[scope], kinds[s.dice.IntN(len(kinds))]())
	}
}

func (a *author) name(kind string) string {
	a.names++
	return fmt.Sprint(kind, a.names)
}

func (a *author) newCall(name string) *shopCall {
	c := &shopCall{name: name, path: a.scope + name, scope: a.scope, afterCleanUp: a.hasCleanUp}
	a.calls[c.path] = c
	return c
}

func (a *author) single() statement {
	_, run := a.work()
	return run
}

func (a *author) work() (*shopCall, statement) {
	if a.depth == 2 || a.dice.IntN(4) > 0 {
		return a.payment()
	}
	c, child := a.child(a.name("child"))
	return c, func(ctx context.Context) error {
		_, err := worker.Call(ctx, c.name, child)
		return a.returned(c, err)
	}
}

func (a *author) child(name string) (*shopCall, worker.ChildTask) {
	c := a.newCall(name)
	a.generate(c.path+task.Inside, a.depth+1)
	return c, worker.ChildTask{
		Function: "ask", Payload: []byte("run " + c.path + task.Inside), MaxAttempts: 1,
		Retention: a.retention, FailedRetention: a.retention,
	}
}

var errBank = errors.New("the bank does not answer")

func (a *author) payment() (*shopCall, statement) {
	c := a.newCall(a.name("pay"))
	o := worker.StepOptions{Decision: true, Attempts: 1 + a.dice.IntN(2), Backoff: 2 * time.Second}
	c.outages, c.losesReply = []int{0, 0, 2, 3}[a.dice.IntN(4)], a.dice.IntN(2) == 0
	pay := func(ctx context.Context) error {
		time.Sleep(10 * time.Millisecond)
		key, err := worker.StepKey(ctx)
		a.mu.Lock()
		defer a.mu.Unlock()
		repeats := c.repeats
		a.begins(c, key)
		c.outages--
		c.cutOff = ctx.Err() != nil
		c.succeeded = c.outages < 0 && !c.cutOff
		if a.paid[key] && repeats {
			a.t.Errorf("%s should pay again, but the bank knows its key", c.path)
		}
		a.paid[key] = a.paid[key] || c.outages < 0 || c.losesReply
		if !c.succeeded {
			return fmt.Errorf("%s: %w", c.name, errBank)
		}
		return err
	}
	return c, func(ctx context.Context) error { return a.returned(c, worker.DoWith(ctx, c.name, o, pay)) }
}

func (a *author) cleanUp() statement {
	a.hasCleanUp = true
	name, undo := a.name("undo"), worker.ChildTask{Function: "ask", Payload: []byte("undo " + a.scope)}
	undo.Retention = a.retention
	return func(ctx context.Context) error { return worker.OnAbort(ctx, name, undo) }
}

func (a *author) fallback() statement {
	c, first := a.work()
	var then []statement
	hadCleanUp := a.hasCleanUp
	switch name := a.name("status"); a.dice.IntN(5) {
	case 0:
		then = append(then, a.cleanUp())
	case 1:
		then = append(then, func(ctx context.Context) error { return worker.Checkpoint(ctx, name, 1) })
	}
	then = append(then, a.single())
	a.hasCleanUp = hadCleanUp // the handler may not take this branch
	return func(ctx context.Context) error {
		if err := first(ctx); !hasFailed(err) {
			return err
		}
		a.goesOnAfter(c)
		return runAll(ctx, then)
	}
}

// batch reports the failures of some children in a step, and then fails.
func (a *author) batch() statement {
	name := a.name("batch")
	calls, children := make([]*shopCall, 3), make([]worker.ChildTask, 3)
	for i := range calls {
		calls[i], children[i] = a.child(fmt.Sprint(name, "/", i))
	}
	_, report := a.payment()
	return func(ctx context.Context) (failure error) {
		started, err := worker.StartAll(ctx, name, children)
		if err != nil {
			return err
		}
		var failed []*shopCall
		for i, child := range started {
			_, err := child.Result(ctx)
			if hasFailed(a.returned(calls[i], err)) {
				failure, failed = cmp.Or(failure, err), append(failed, calls[i])
			} else if err != nil {
				return err
			}
		}
		a.goesOnAfter(failed...)
		return cmp.Or(report(ctx), failure)
	}
}

func hasFailed(err error) bool {
	_, ofChild := errors.AsType[*worker.ChildError](err)
	return ofChild || errors.Is(err, errBank)
}

func runAll(ctx context.Context, program []statement) error {
	for _, run := range program {
		if err := run(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *shop) handle(ctx context.Context, t worker.Task) ([]byte, error) {
	kind, scope, _ := strings.Cut(string(t.Payload), " ")
	s.mu.Lock()
	switch kind {
	case "undo":
		defer s.mu.Unlock()
		for _, c := range s.calls {
			c.undone = c.undone || c.scope == scope && c.afterCleanUp && c.succeeded
		}
		return nil, nil
	case "run":
		s.begins(s.calls[strings.TrimSuffix(scope, task.Inside)], t.ID)
	default:
		scope = ""
	}
	s.paths[t.ID] = scope
	s.mu.Unlock()
	return nil, runAll(ctx, s.programs[scope])
}

func (s *shop) goesOnAfter(failed ...*shopCall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range failed {
		c.handled = true
	}
}

// begins judges a call whose function or handler runs. The caller holds s.mu.
func (s *shop) begins(c *shopCall, key string) {
	s.judge(c, "repeats a success", c.succeeded, c.repeats)
	s.judge(c, "forgets a failure", c.handled, c.forgotten)
	s.judge(c, "has a new key", c.key != "" && c.key != key, c.newKey)
	c.key = key
	c.succeeded, c.handled, c.undone = false, false, false
	c.repeats, c.newKey, c.forgotten, c.trusted = false, false, false, false
}

// returned judges the outcome that a handler gets, and returns it.
func (s *shop) returned(c *shopCall, err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil || hasFailed(err) {
		s.judge(c, "runs again", false, c.repeats || c.forgotten)
	}
	if err == nil && c.undone {
		s.judge(c, "counts as done after a clean-up", true, c.trusted)
	}
	c.succeeded = c.succeeded || err == nil
	return err
}

func (s *shop) judge(c *shopCall, what string, happens, announced bool) {
	if happens {
		s.judged[what]++
	}
	if happens != announced {
		s.t.Errorf("%s %s: %t, but the plan has said %t", c.path, what, happens, announced)
	}
}

// announce notes the plan for the task with an ID.
func (s *shop) announce(id string, plan *pb.RetryPlan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	each := func(names []string, named, inside func(*shopCall)) {
		for _, name := range names {
			path := s.paths[id] + name
			for _, c := range s.calls {
				if c.path == path {
					named(c)
				} else if inside != nil && strings.HasPrefix(c.path, path+task.Inside) {
					inside(c)
				}
			}
		}
	}
	allAgain := func(c *shopCall) { c.repeats, c.forgotten = c.succeeded, c.handled }
	newKey := func(c *shopCall) { c.newKey = c.key != "" }
	each(plan.GetRepeated(), func(c *shopCall) { c.repeats = true }, allAgain)
	each(plan.GetNewKeys(), newKey, newKey)
	for _, c := range s.calls {
		if plan.GetInterrupted() && c.cutOff && c.scope == s.paths[id] {
			newKey(c)
		}
	}
	each(plan.GetForgottenFailures(), func(c *shopCall) { c.forgotten = true }, nil)
	each(plan.GetMaybeUndone(), func(c *shopCall) { c.trusted = true }, nil)
}
