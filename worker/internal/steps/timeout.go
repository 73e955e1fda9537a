package steps

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
)

type timeoutKey struct{}

// WithTimeout returns a context whose waits have a timeout.
func WithTimeout(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, timeoutKey{}, max(d, 0))
}

// Timeout is the sleep with which a wait races; see TIMEOUTS in worker.proto. The zero value means that there is none.
type Timeout struct {
	// name is that of the wait, and sleep that of the sleep.
	name, sleep string
	length      time.Duration
}

// Timeout returns that of a wait for children, which may be repeated under its name. Call it once for each wait.
func (r *Run) Timeout(ctx context.Context, name string) Timeout {
	length, limited := ctx.Value(timeoutKey{}).(time.Duration)
	if !limited {
		return Timeout{}
	}
	// A replay skips the functions of steps, so each call of one counts its own waits.
	base := name
	if outer, _ := ctx.Value(callKey{}).(*call); outer != nil {
		base = outer.path() + "/" + name
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timeouts[base]++
	suffix := "~timeout"
	if n := r.timeouts[base]; n > 1 {
		suffix = fmt.Sprint(suffix, "/", n)
	}
	return Timeout{name: name, sleep: derivedName(base, suffix), length: length}
}

// onlyTimeout returns that of a wait whose name is saved when it ends, so that there is no second one.
func onlyTimeout(ctx context.Context, name string) Timeout {
	length, limited := ctx.Value(timeoutKey{}).(time.Duration)
	if !limited {
		return Timeout{}
	}
	return Timeout{name: name, sleep: derivedName(name, "~timeout"), length: length}
}

func (t Timeout) suspend() *pb.Suspend {
	return &pb.Suspend{SleepName: t.sleep, SleepMs: convert.Millis(t.length)}
}

func (t Timeout) err() error {
	return timedOut(t.name, reason.WaitTimeout, fmt.Sprintf("the wait was not over after %v", t.length))
}

// derivedName returns the name of a sleep that belongs to another call.
func derivedName(name, suffix string) string {
	if len(name)+len(suffix) > maxNameLen {
		digest := sha256.Sum256([]byte(name))
		name = fmt.Sprintf("%x", digest[:16])
	}
	return name + suffix
}

var timeoutName = regexp.MustCompile(`~timeout(/\d+)?$`)

// IsTimeout reports whether a sleep is the timeout of a wait.
func IsTimeout(sleep string) bool { return timeoutName.MatchString(sleep) }

// IsTimeoutOf reports whether a sleep is a timeout of the wait with this name.
func IsTimeoutOf(sleep, name string) bool {
	return IsTimeout(sleep) && sleep == derivedName(name, timeoutName.FindString(sleep))
}
