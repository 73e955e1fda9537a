package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"reparto/worker"
)

// A namedCall is what a handler has got from a step, a checkpoint or a wait.
type namedCall struct {
	span
	kind    moveKind
	name    string
	attempt int
	value   string
	err     error
}

func (c namedCall) String() string {
	return fmt.Sprintf("%v   attempt %d, %s %s: %q %.200v", c.span, c.attempt, c.kind, c.name, c.value, c.err)
}

// starting records that a handler is about to start a child, whose ID is not known yet. The payload
// has the ID of the parent, and the name.
func (h *history) starting(parent *story, name string, model *story) worker.ChildTask {
	h.mu.Lock()
	defer h.mu.Unlock()
	if parent.children[name] == nil {
		h.addChild(parent, name, model, h.now())
	}
	t := &parent.children[name][0].task
	return worker.ChildTask{
		Function: t.Function, Payload: t.Payload, Key: t.Key, Priority: t.Priority, Delay: t.Delay, TTL: t.TTL, Backoff: t.Backoff,
		AttemptTimeout: t.AttemptTimeout, OnFinish: t.OnFinish, Manual: t.Manual, Detach: model.detached && !model.cleanUp,
		MaxAttempts: t.MaxAttempts, Metadata: t.Metadata, Unique: t.Unique, UniqueUntilStart: t.UniqueUntilStart,
	}
}

// addChild adds a story without an ID. The caller holds h.mu.
func (h *history) addChild(parent *story, name string, model *story, sent moment) *story {
	c := &story{
		owner: parent.owner, batch: parent.batch, task: model.task, script: model.script,
		parent: parent, detached: model.detached, cleanUp: model.cleanUp, request: len(h.stories), sent: span{sent, never},
	}
	c.task.Payload = []byte(parent.id + " " + name)
	c.task.Key = cmp.Or(c.task.Key, parent.task.Key)
	if parent.children == nil {
		parent.children = map[string][]*story{}
	}
	h.stories, parent.children[name] = append(h.stories, c), append(parent.children[name], c)
	return c
}

// identify returns the story of a task, or nil. A child gets its ID here, by its payload, wherever it
// is seen first. The caller holds h.mu.
func (h *history) identify(id, payload string) *story {
	parentID, name, _ := strings.Cut(payload, " ")
	if parent := h.byID[parentID]; h.byID[id] == nil && parent != nil && parent.children[name] != nil {
		c := parent.children[name][0]
		if c.id != "" {
			c = h.addChild(parent, name, c, c.sent.from)
		}
		c.id, h.byID[id] = id, c
	}
	return h.byID[id]
}

// acknowledge records that children are on disk.
func (h *history) acknowledge(parent *story, children []worker.Child) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, child := range children {
		c := h.identify(child.ID, parent.id+" "+child.Name)
		c.acked, c.sent.to = true, min(c.sent.to, h.now())
	}
}

// rehearsal reports whether the SDK calls a handler once more for one assignment, to try the copy of a step's error.
// That begins nothing and is no attempt, so its mover has a history of its own.
func (h *history) rehearsal(t worker.Task, name string) (mover, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s, d := h.byID[t.ID], h.deliveries[attemptKey{t.ID, name, t.Attempt}]
	hasReturned := func(a *attempt) bool { return a.delivery == d && a.to != never }
	if s == nil || len(s.calls) == 0 || !slices.ContainsFunc(s.attempts, hasReturned) {
		return mover{}, false
	}
	h.counts["run: rehearsal"]++
	apart := mover{newHistory(), &story{id: s.id, task: s.task, script: s.script}, t.Attempt}
	apart.h.add(apart.story)
	return apart, true
}
