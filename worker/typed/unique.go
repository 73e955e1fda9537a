package typed

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"time"
	"weak"

	"google.golang.org/grpc/codes"

	"reparto/client"
	"reparto/client/admin"
	"reparto/worker/internal/names"
)

// Unique returns the job with the rule that a new task is dropped while one with the same argument and Key is
// unfinished. Arguments are the same if their JSON is.
//
// The balancer does that through the function's limit keep-first, which compares keys. So each task gets the key
// "KEY#HASH", and the first call of each Client sets that limit, as Declare does. If the Client has no right to do so,
// it logs a warning to slog.Default() and goes on: an operator must then set the limit.
//
// The limit stays until an operator removes it, and treats all tasks without a key as duplicates of each other. So
// give a job a new name when you add or remove Unique.
func (j Job[In]) Unique() Job[In] {
	j.unique = &declarations{function: j.Name()}
	return j
}

// Declare sets the limit that a unique job needs, and keeps the function's other limits; see
// admin.Admin.EnsureKeepFirst. Call it at the start if a missing right should be an error. For a job that is not
// unique, it does nothing.
func (j Job[In]) Declare(ctx context.Context, c *Client) error {
	if j.unique == nil {
		return nil
	}
	return j.unique.declare(ctx, c)
}

// uniqueKey begins with the caller's key, for people and for the patterns of limits. It has at most 128 bytes.
func uniqueKey(key string, payload []byte) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q%s", key, payload))
	return fmt.Sprintf("%s#%x", names.Cut(key, 95), sum[:16])
}

// A transaction waits at most declareTimeout for a balancer, and at most once in declarePause.
const declareTimeout, declarePause = 2 * time.Second, time.Minute

// declarations remembers through which clients a function has got its limit. A nil value needs none.
type declarations struct {
	function string
	clients  sync.Map // from weak.Pointer[Client] to declaration
}

type declaration struct {
	settled     bool      // the limit is set, or the client has no right to set it
	unreachable time.Time // when a transaction last found no balancer
}

func (d *declarations) of(c *Client) declaration {
	stored, _ := d.clients.Load(weak.Make(c))
	state, _ := stored.(declaration)
	return state
}

func (d *declarations) remember(c *Client, state declaration) {
	key := weak.Make(c)
	if _, known := d.clients.Swap(key, state); !known {
		runtime.AddCleanup(c, d.clients.Delete, any(key))
	}
}

func (d *declarations) declare(ctx context.Context, c *Client) error {
	if err := admin.New(c).EnsureKeepFirst(ctx, d.function); err != nil {
		return fmt.Errorf("set on-limit: keep-first for the unique job %s: %w", d.function, err)
	}
	d.remember(c, declaration{settled: true})
	return nil
}

// ensure declares the limit once for each client.
func (d *declarations) ensure(ctx context.Context, c *Client) error {
	if d == nil || d.of(c).settled {
		return nil
	}
	err := d.declare(ctx, c)
	if codeOf(err) == codes.PermissionDenied {
		d.skip(c, declaration{settled: true}, err)
		return nil
	}
	return err
}

// ensureIfReachable is ensure for a transaction, which must be able to commit while no balancer runs.
func (d *declarations) ensureIfReachable(ctx context.Context, c *Client) error {
	if d == nil || time.Since(d.of(c).unreachable) < declarePause {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, declareTimeout)
	defer cancel()
	err := d.ensure(limited, c)
	if code := codeOf(err); ctx.Err() == nil && (code == codes.Unavailable || code == codes.DeadlineExceeded) {
		d.skip(c, declaration{unreachable: time.Now()}, err)
		return nil
	}
	return err
}

func (d *declarations) skip(c *Client, state declaration, cause error) {
	d.remember(c, state)
	slog.Warn("the job is unique only if its function has the limit keep-first, which this client could not ensure",
		"remedy", "reparto functions limits "+d.function+" --on-limit keep-first", "error", cause)
}

func codeOf(err error) codes.Code {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Code
	}
	return codes.Unknown
}
