package commands

import (
	"bufio"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/core/task"
	"reparto/internal/text/textfile"
)

const idsFromStdin = `With - as the only ID, the ids are read from standard input, one per line, as
'client enqueue' prints them.`

// taskIDs returns the ids that args name: those on stdin if args are "-" alone. It blocks
// until stdin has ended or ctx has, which leaves a goroutine blocked in reading stdin.
func taskIDs(ctx context.Context, args []string, stdin io.Reader) ([]string, error) {
	if !slices.Contains(args, "-") {
		return args, nil
	}
	if len(args) > 1 {
		return nil, cli.Usagef("- for standard input must be the only ID; there are %d", len(args))
	}
	type result struct {
		ids []string
		err error
	}
	done := make(chan result, 1)
	go func() {
		var r result
		words := bufio.NewScanner(textfile.NewText(stdin))
		words.Split(bufio.ScanWords)
		for words.Scan() {
			if id := strings.TrimPrefix(words.Text(), textfile.ByteOrderMark); id != "" { // files may have been joined
				r.ids = append(r.ids, id)
			}
		}
		r.err = words.Err()
		done <- r
	}()
	select {
	case <-ctx.Done():
		return nil, cli.Exit(cli.Interrupted, nil)
	case r := <-done:
		if r.err != nil {
			return nil, fmt.Errorf("standard input: %w", r.err)
		}
		return r.ids, nil
	}
}

// numberedID returns the ID of task n of several that have one --id. If that would be too long, a
// digest of base replaces its end.
func numberedID(base string, n int) string {
	suffix := "-" + strconv.Itoa(n)
	if len(base)+len(suffix) <= task.MaxIDLen || task.CheckNewID(base) != nil { // the balancer names the fault
		return base + suffix
	}
	digest := sha256.Sum256([]byte(base))
	suffix = fmt.Sprintf("-%x%s", digest[:16], suffix)
	return base[:task.MaxIDLen-len(suffix)] + suffix
}

// asArguments formats ids for a command line that a message suggests.
func asArguments(ids ...string) string {
	text := display.Clean(strings.Join(ids, " "))
	if strings.Contains(" "+text, " -") {
		return "-- " + text
	}
	return text
}

// waitsAtOnce is how many tasks waitInOrder waits for at a time. It limits the outcomes that
// are in memory because that of an earlier task is missing.
const waitsAtOnce = 256

// ending is what client.Wait returned for a task.
type ending struct {
	out client.Outcome
	err error
}

// waitInOrder waits for tasks and prints their outcomes in the order of ids. It reports
// whether all have a result. The timeout is for each; 0 waits for ever.
func (c *caller) waitInOrder(ctx context.Context, ids []string, timeout time.Duration) (bool, error) {
	if len(ids) == 1 {
		ok, err := c.waitFor(ctx, ids[0], timeout)
		if err != nil && ctx.Err() == nil {
			err = about(ids[0], err)
		}
		return ok, err
	}
	all := true
	for some := range slices.Chunk(ids, waitsAtOnce) {
		ok, err := c.waitForSome(ctx, some, timeout)
		if err != nil {
			return false, err
		}
		all = all && ok
	}
	return all, ctx.Err()
}

// waitForSome does the work of waitInOrder for a few tasks.
func (c *caller) waitForSome(ctx context.Context, ids []string, timeout time.Duration) (bool, error) {
	waiting, cancel := within(ctx, timeout)
	defer cancel()
	ended, all := map[string]ending{}, true
	for out, err := range c.client.WaitAll(waiting, ids) {
		if ctx.Err() != nil && err != nil && !isOutcome(err) {
			continue
		}
		for ended[out.TaskID] = (ending{out, err}); len(ids) > 0; ids = ids[1:] {
			next, there := ended[ids[0]]
			if !there {
				break
			}
			ok, err := c.waited(ctx, waiting, next.out, next.err, timeout)
			if lost := c.out.failed(); lost != nil {
				return false, lost
			}
			if err != nil && ctx.Err() == nil {
				c.complain(ids[0], err)
			}
			all = all && ok && err == nil
		}
	}
	for _, id := range ids { // after an interruption
		if _, has := ended[id]; !has {
			c.unfinished = append(c.unfinished, id)
		}
	}
	return all, nil
}

// waitForAll waits for tasks and prints each outcome after the task's id, in the order in
// which the tasks end. It reports whether all have a result. The timeout is for all of them
// together; 0 waits for ever.
func (c *caller) waitForAll(ctx context.Context, ids []string, timeout time.Duration) (bool, error) {
	waiting, cancel := within(ctx, timeout)
	defer cancel()
	c.withIDs = true
	all := true
	for out, err := range c.client.WaitAll(waiting, ids) {
		if ctx.Err() != nil {
			c.unfinished = append(c.unfinished, out.TaskID)
			continue
		}
		ok, err := c.waited(ctx, waiting, out, err, timeout)
		if failed := c.out.failed(); failed != nil {
			return false, failed
		}
		if err != nil {
			c.complain(out.TaskID, err)
		}
		all = all && ok && err == nil
	}
	return all, ctx.Err()
}

// within returns ctx with a timeout; 0 is none.
func within(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, timeout)
}
