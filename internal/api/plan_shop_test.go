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

// A shop is a generated workflow, with a bank that honours keys. It knows what each call has done, without the
// balancer, and fails the test if a call does anything else than the plans have said.
type shop struct {
	t *testing.T
	shopKind
	dice     *rand.Rand
	programs map[string][]statement // by scope
	// overlapping has the scopes with parallel or nested steps.
	overlapping map[string]bool

	mu       sync.Mutex
	calls    map[string]*shopCall    // by path
	cleanUps map[string]*shopCleanUp // by path
	scopes   map[string]string       // by the ID of a task
	// finished has the scopes whose handlers have succeeded.
	finished map[string]bool
	judged   *tally
}

type shopKind struct {
	retention time.Duration // of children
	overlaps  bool
	// forEndUser adds waits for signals, slow clean-ups with children, and errors that hide their step.
	forEndUser bool
}

// tally counts the cases of each kind, over all shops of a test.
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

// shopCall is a payment or a child.
type shopCall struct {
	path, scope string
	// outages is how often the bank fails yet. With losesReply, it pays all the same.
	outages    int
	losesReply bool
	// afterCleanUp says that its task has registered one before.
	afterCleanUp  bool
	userMaySubmit bool
	// handles has the calls whose failures this one follows, as a fallback or a report.
	handles []*shopCall

	key string
	// paid has the keys for which the bank has moved money.
	paid                       []string
	succeeded, handled, undone bool
	// A task may be cancelled at any moment, so the shop can't tell whether the last event was stored. undelivered is
	// for a call whose value the handler has not got, and caught for a failure whose fallback has not begun yet.
	undelivered, caught bool
	// These are announced by a plan, and have not happened yet. unsure is for a plan that is incomplete.
	repeats, newKey, forgotten, trusted, unsure bool
}

type shopCleanUp struct {
	scope      string
	registered bool
	runs       int
	// isRecent says that it has run since its task was last retried or replaced.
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

// shopEvent is what a handler reports. Path is that of a call, or empty for the first task.
type shopEvent struct {
	Kind string `json:"kind"`
	Path string `json:"path"`
	// Key is that of a step, or the ID of a task.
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

// begins judges a call whose function or handler runs.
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
		// A failure is also kept if a parallel branch has gone on, which the shop does not follow.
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

// returned judges the outcome that a handler gets.
func (s *shop) returned(c *shopCall, succeeded bool) {
	if succeeded || !s.overlapping[c.scope] { // a nested step may fail before it comes to the bank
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

// announce notes the plan for the task with an ID.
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

// judgeCleanUps checks that a plan names the clean-ups that have run since the last one, and none that has never run.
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
