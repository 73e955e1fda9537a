package api_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

// A shop is a randomly generated workflow, together with the test's own record of what each step and child task has
// done. That record, the model, is independent of the balancer. The steps pay through a simulated bank that
// deduplicates by idempotency key. Before a retry, the balancer predicts in a retry plan what the retry will do. The
// shop fails the test if the retry does something else.
type shop struct {
	t *testing.T
	shopKind
	dice *rand.Rand
	// programs has the statements that each task runs. The key is the task's scope: the prefix of the full names of its
	// steps, such as "item > ".
	programs map[string][]statement
	// overlapping is the set of tasks that have parallel or nested steps. The key is the task's scope, as in
	// `programs`.
	overlapping map[string]bool

	mu       sync.Mutex
	calls    map[string]*shopCall    // the steps and child tasks, by their full names
	cleanUps map[string]*shopCleanUp // the compensating tasks, by their full names
	scopes   map[string]string       // maps a task's ID to the prefix of its steps' full names
	// finished is the set of tasks whose handlers have succeeded. The key is the task's scope, as in `programs`.
	finished map[string]bool
	judged   *tally
}

type shopKind struct {
	retention time.Duration // how long the balancer keeps finished children
	overlaps  bool
	// forEndUser is set by the test of an end user's permissions. The generated workflows then also wait for signals,
	// have slow compensating tasks with children, and return errors that don't name the failed step.
	forEndUser bool
}

// tally counts how often each situation, such as "a refund", has occurred in the random workflows of a test. The test
// fails if a situation that it is meant to cover has been too rare.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func newTally() *tally { return &tally{counts: map[string]int{}} }

func (y *tally) add(what string) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.counts[what]++
}

func (y *tally) want(t *testing.T, least int, kinds ...string) {
	t.Helper()
	t.Log(y.counts)
	for _, what := range kinds {
		if y.counts[what] < least {
			t.Errorf("only %d cases of %q were judged", y.counts[what], what)
		}
	}
}

// shopCall is what the test's model knows about one payment step or child task of the workflow.
type shopCall struct {
	path, scope string
	// outages is how many more times the bank fails this payment. With losesReply, the bank moves the money although it
	// reports a failure.
	outages    int
	losesReply bool
	// afterCleanUp means that the task registers a compensating task before this step. If the compensating task runs,
	// the test treats this step as undone.
	afterCleanUp  bool
	userMaySubmit bool
	// handles is set if this step or child task is a fallback. It lists the steps and child tasks whose failure makes
	// the workflow run the fallback.
	handles []*shopCall

	key string
	// paid has the idempotency keys for which the bank has moved money.
	paid                       []string
	succeeded, handled, undone bool
	// undelivered means that the step has run, but the handler has not received its result yet. caught means that the
	// handler has caught the step's error, but has not begun the fallback yet. If the task is cancelled in either
	// state, the test can't know whether the balancer has stored the step's outcome.
	undelivered, caught bool
	// These flags record what the balancer's retry plan predicts for this step. They are cleared when the step runs
	// again.
	repeats   bool // the step has succeeded, but will run again
	newKey    bool // the step will get a new idempotency key
	forgotten bool // the step's saved failure is dropped, so the step will run again
	trusted   bool // the step counts as done, although a compensating task may have undone it
	unsure    bool // the plan says that its predictions may be incomplete
}

type shopCleanUp struct {
	scope      string
	registered bool
	runs       int
	// isRecent means that this compensating task has run since the last retry of the workflow that registered it.
	isRecent bool
}

func newShop(t *testing.T, seed uint64, kind shopKind, judged *tally) *shop {
	s := &shop{
		t: t, shopKind: kind, dice: rand.New(rand.NewPCG(seed, 0)), judged: judged,
		programs: map[string][]statement{}, overlapping: map[string]bool{},
		calls: map[string]*shopCall{}, cleanUps: map[string]*shopCleanUp{},
		scopes: map[string]string{}, finished: map[string]bool{},
	}
	s.generate("", 0)
	return s
}

// shopEvent is what a handler reports to the test's model. Path names the step or child, and is empty for the root
// task.
type shopEvent struct {
	Kind string `json:"kind"`
	Path string `json:"path"`
	// Key is the idempotency key of a step, or the ID of a task.
	Key string `json:"key"`
}

type shopAnswer struct {
	Program []statement `json:"program"`
	Paid    bool        `json:"paid"`
}

func scopeOf(path string) string {
	if path == "" {
		return ""
	}
	return path + task.Inside
}

func (s *shop) report(e shopEvent) (answer shopAnswer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.calls[e.Path]
	switch e.Kind {
	case "begin":
		if c != nil {
			s.begins(c, e.Key)
		}
		s.scopes[e.Key], s.finished[scopeOf(e.Path)] = scopeOf(e.Path), false
		answer.Program = s.programs[scopeOf(e.Path)]
	case "finish":
		s.finished[scopeOf(e.Path)] = true
		if c != nil {
			c.undelivered = true
		}
	case "pay":
		answer.Paid = s.pay(c, e)
	case "value", "error":
		s.returned(c, e.Kind == "value")
	case "handled":
		c.caught = true
	case "registered":
		s.cleanUps[e.Path].registered = true
	case "undo":
		s.undo(s.cleanUps[e.Path])
	default:
		s.t.Errorf("unknown event %+v", e)
	}
	return answer
}

func (s *shop) pay(c *shopCall, e shopEvent) bool {
	known := slices.Contains(c.paid, e.Key)
	if known && c.repeats {
		s.t.Errorf("%s should pay again, but the bank knows its key", c.path)
	}
	s.begins(c, e.Key)
	c.outages--
	c.succeeded, c.undelivered = c.outages < 0, true
	if (c.succeeded || c.losesReply) && !known {
		c.paid = append(c.paid, e.Key)
	}
	return c.succeeded
}

func (s *shop) undo(u *shopCleanUp) {
	u.runs++
	u.isRecent = true
	for _, c := range s.calls {
		if c.scope == u.scope && c.afterCleanUp {
			c.undone = c.undone || c.succeeded
		}
	}
}

// begins records that a step or a child starts to run, and checks that against what the retry plan has announced.
func (s *shop) begins(c *shopCall, key string) {
	if !c.undelivered {
		s.judge(c, "repeats a success", c.succeeded, c.repeats)
	}
	if c.unsure {
		s.judged.add("follows an incomplete plan")
	} else {
		if c.key != "" {
			s.judged.add("follows a complete plan")
		}
		// Check the retry plan's list ForgottenFailures: the failed steps that run again, although the handler had
		// continued after their failure. The balancer also counts the handler as having continued if only a parallel
		// branch did. The test does not track branches, so it can't verify that. In a task with parallel or nested
		// steps, it therefore accepts every entry of the list.
		isKeptForSibling := s.overlapping[c.scope] && c.forgotten
		isUsersOwn := s.forEndUser && c.userMaySubmit
		if !isUsersOwn && (c.handled || !c.caught) {
			s.judge(c, "forgets a failure", c.handled || isKeptForSibling, c.forgotten)
		}
		s.judge(c, "has a new key", c.key != "" && c.key != key, c.newKey)
	}
	for _, failed := range c.handles {
		failed.handled = failed.caught
	}
	c.key, c.undelivered, c.caught = key, false, false
	c.succeeded, c.handled, c.undone = false, false, false
	c.repeats, c.newKey, c.forgotten, c.trusted, c.unsure = false, false, false, false, false
}

// returned records that a step or child task has returned a result or an error to the handler. It fails the test if
// that contradicts the retry plan. For example, the plan has predicted that a step runs again, but the step has only
// returned its saved result.
func (s *shop) returned(c *shopCall, succeeded bool) {
	// Fail if the retry plan has predicted that this step runs again, but the test has not seen it run. The test sees a
	// step run only when the step pays at the bank. A step can run and yet fail before it pays, if a step nested in it
	// fails. So skip this check for a failed step in a task that may nest steps.
	if succeeded || !s.overlapping[c.scope] {
		s.judge(c, "runs again", false, c.repeats || c.forgotten)
	}
	if succeeded && c.undone {
		s.judge(c, "counts as done after a clean-up", true, c.trusted)
	}
	c.succeeded, c.undelivered = c.succeeded || succeeded, c.undelivered && !succeeded
}

func (s *shop) judge(c *shopCall, what string, happens, announced bool) {
	if happens {
		s.judged.add(what)
	}
	if happens != announced {
		s.t.Errorf("%s %s: %t, but the plan has said %t", c.path, what, happens, announced)
	}
}

// announce records what a retry plan predicts for the steps and children of the task with this ID, so that the test can
// later compare the prediction with what happens.
func (s *shop) announce(id string, plan *pb.RetryPlan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	scope := s.scopes[id]
	each := func(names []string, named, inside func(*shopCall)) {
		for _, name := range names {
			for _, c := range s.calls {
				if c.path == scope+name {
					named(c)
				} else if inside != nil && strings.HasPrefix(c.path, scopeOf(scope+name)) {
					inside(c)
				}
			}
		}
	}
	allAgain := func(c *shopCall) { c.repeats, c.forgotten = c.succeeded, c.handled }
	newKey := func(c *shopCall) { c.newKey = c.key != "" }
	each(plan.GetRepeated(), func(c *shopCall) { c.repeats = true }, allAgain)
	each(plan.GetNewKeys(), newKey, newKey)
	each(plan.GetForgottenFailures(), func(c *shopCall) { c.forgotten = true }, nil)
	each(plan.GetMaybeUndone(), func(c *shopCall) { c.trusted = true }, nil)
	for _, c := range s.calls {
		if c.scope != scope {
			continue
		}
		mayBeInterrupted := plan.GetInterrupted() && c.undelivered
		if mayBeInterrupted || plan.GetIncomplete() && c.key != "" {
			c.unsure = true
		}
	}
	if plan.GetIncomplete() && !s.overlapping[scope] {
		s.t.Errorf("the plan is incomplete, although no steps overlap")
	}
	s.judgeCleanUps(scope, plan.GetCleanUps())
}

// judgeCleanUps checks `named`, a retry plan's list of the clean-ups (compensating tasks) that have run. Every clean-up
// that has run since the previous plan must be listed, unless it is below a task that has succeeded. And every listed
// clean-up must have run at some time.
func (s *shop) judgeCleanUps(scope string, named []string) {
	for path, u := range s.cleanUps {
		name, isInside := strings.CutPrefix(path, scope)
		if !isInside {
			continue
		}
		isNamed := slices.Contains(named, name)
		if u.isRecent && !s.isBelowSuccess(path) {
			s.judged.add("a clean-up has run")
			if !isNamed {
				s.t.Errorf("the clean-up %s has run, and the plan names only %q", path, named)
			}
		}
		if isNamed && u.runs == 0 {
			s.t.Errorf("the plan names the clean-up %s, which has not run", path)
		}
		u.isRecent = false
	}
}

func (s *shop) isBelowSuccess(path string) bool {
	for scope, finished := range s.finished {
		if finished && strings.HasPrefix(path, scope) {
			return true
		}
	}
	return false
}
