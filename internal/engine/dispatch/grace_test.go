package dispatch

import (
	"testing"
	"time"

	"reparto/internal/core/task"
)

func TestExpiryGrace_ABalancerRanAtTheDeadline_GivesNone(t *testing.T) {
	started := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	at := func(seconds int) time.Time { return started.Add(time.Duration(seconds) * time.Second) }
	for name, c := range map[string]struct {
		others, deadline, want time.Time
		submitted              bool
	}{
		"none ran":               {deadline: at(-5), want: at(60)},
		"this one ran":           {deadline: at(5), want: at(5)},
		"another one ran":        {others: at(-10), deadline: at(-5), want: at(-5)},
		"another one came later": {others: at(-2), deadline: at(-5), want: at(58)},
		"submitted":              {deadline: at(-5), want: at(-5), submitted: true},
	} {
		d := &Dispatcher{graceFrom: started, opt: Options{ExpiryGrace: time.Minute, Peers: idlePeers{since: c.others}}}
		r := &task.Record{Task: task.Task{Deadline: c.deadline, Durable: &task.Durable{Submitted: c.submitted}}}
		if d.expiryGrace(r); !r.Deadline.Equal(c.want) {
			t.Errorf("%s: the deadline is %v, want %v", name, r.Deadline, c.want)
		}
	}
}
