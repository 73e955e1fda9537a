package dispatch

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// resultAndNext answers an assignment and returns the frame that follows.
func resultAndNext(ses *session, a Assignment) (f Frame, ok bool) {
	ok = ses.ResultsAndNext([]Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Output: a.Payload}}, &f)
	return f, ok
}

func TestResultsAndNext_TaskQueued_ReturnsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Options{})
		ses, c := attach(t, d, "w1", 1, "sum"), newClient()
		submit(t, d, c, 1, newTask("sum", "1"))
		submit(t, d, c, 2, newTask("sum", "2"))
		first := assigned(t, ses)
		p := readFrames(ses) // it waits in Next meanwhile
		synctest.Wait()
		f, ok := resultAndNext(ses, first)
		if !ok || len(f.Assign) != 1 || string(f.Assign[0].Payload) != "2" {
			t.Fatalf("%t, %+v, want the second task", ok, f)
		}
		ses.Sent()
		wantSucceeded(t, c.outcome(t, 1), "1")
		synctest.Wait()
		if n := len(p.frames); n != 0 {
			t.Errorf("Next gave %d frames too", n)
		}

		// If nothing is waiting, Next returns the task that comes later.
		if f, ok := resultAndNext(ses, f.Assign[0]); ok {
			t.Fatalf("was given %+v, want nothing", f)
		}
		submit(t, d, c, 3, newTask("sum", "3"))
		if f := <-p.frames; len(f.Assign) != 1 || string(f.Assign[0].Payload) != "3" {
			t.Errorf("%+v, want the third task", f)
		}
		d.Close()
		<-p.err
	})
}

// If there is more to send than an assignment, Next returns all of it.
func TestResultsAndNext_OtherFramesPending_ReturnsFalse(t *testing.T) {
	for name, news := range map[string]func(d *Dispatcher, ses *session, running Ticket, c *client){
		"a cancellation": func(d *Dispatcher, _ *session, running Ticket, c *client) { d.Abandon(c, running) },
		"a heartbeat": func(_ *Dispatcher, ses *session, _ Ticket, _ *client) {
			ses.beat(time.Now().Add(time.Hour), time.Second, true)
		},
		"a large one": func(d *Dispatcher, _ *session, _ Ticket, c *client) {
			d.Submit(c, []Submission{{Number: 9, Task: newTask("sum", string(make([]byte, largeBytes+1)))}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := open(t, Options{})
			ses, c := attach(t, d, "w1", 3, "sum"), newClient()
			running := submit(t, d, c, 1, newTask("sum", "1"))
			submit(t, d, c, 2, newTask("sum", "2"))
			var f Frame
			if err := ses.Next(&f); err != nil || len(f.Assign) != 2 {
				t.Fatalf("%+v, %v, want both tasks", f, err)
			}
			ses.Sent()
			news(d, ses, running, c)
			submit(t, d, c, 3, newTask("sum", "3"))
			if f, ok := resultAndNext(ses, f.Assign[1]); ok {
				t.Fatalf("was given %+v, want nothing", f)
			}
			for given := false; !given; { // a lost task would make this loop endless
				f := next(t, ses)
				given = slices.ContainsFunc(f.Assign, func(a Assignment) bool { return string(a.Payload) == "3" })
			}
		})
	}
}
