package sim

import (
	"context"
	"fmt"
	"sync"
	"time"

	"reparto/client"
)

// An answer is a call that gives a manual task a result, or rejects it. No two have the same text.
type answer struct {
	span
	text    string
	rejects bool
	err     error
}

func (a *answer) String() string {
	return fmt.Sprintf("%v answer %q (rejects: %t): %v", a.span, a.text, a.rejects, a.err)
}

// answerQuestions plays two people who answer the same manual tasks at about the same time, until the
// world ends.
func (w *world) answerQuestions() {
	d := diceOf(w.plan.Seed, "answers")
	people := []*client.Client{w.dial("first person", "ops", anyBalancer), w.dial("second person", "ops", anyBalancer)}
	for sleep(w.ctx, d.between(time.Second, 10*time.Second)) {
		open, _, _ := people[0].ListPage(w.ctx, client.Filter{Manual: true, Waiting: true}, client.PageOptions{Size: 1000}) // the next round asks again
		var calls sync.WaitGroup
		for _, t := range open {
			for _, person := range people {
				late, rejects := d.between(0, pick(d, 0, 50*time.Millisecond)), d.chance(20)
				calls.Go(func() {
					if sleep(w.ctx, late) {
						w.answer(person, t, rejects)
					}
				})
			}
		}
		calls.Wait()
	}
}

func (w *world) answer(c *client.Client, t client.TaskInfo, rejects bool) {
	h, a := w.history, &answer{rejects: rejects}
	h.locked(func() {
		s := h.identify(t.ID, t.ParentID+" "+t.ChildName)
		a.span, a.text = span{h.now(), never}, fmt.Sprintf("%s#answer%d;", t.ID, len(s.answers))
		s.answers = append(s.answers, a)
	})
	ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
	defer cancel()
	var err error
	if rejects {
		_, err = c.Reject(ctx, t.ID, "REJECTED", a.text)
	} else {
		_, err = c.Answer(ctx, t.ID, []byte(a.text))
	}
	h.locked(func() {
		a.to, a.err = h.now(), err
		h.counts["answer: "+reasonOf(err)]++
	})
	if err == nil {
		w.acknowledged(actionAcknowledged, t.ID)
	}
}
