package commands

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/cli"
	"reparto/internal/wire/paging"
)

// terminalSearchTime is how long list searches if a person waits at a terminal.
const terminalSearchTime = 10 * time.Second

var finalStates = []client.State{client.Succeeded, client.Failed, client.Cancelled, client.Expired}

// searchFlags say in which order and how far list reads.
type searchFlags struct {
	order cli.Choice
	limit int
	time  time.Duration
	token string
}

func (f *searchFlags) addTo(s *pflag.FlagSet) {
	f.order.Allowed = []string{"", "enqueued", "finished", "id"}
	s.Var(&f.order, "order", "what comes first is the last or highest by this (default finished for a final --state, else enqueued; id for JSON)")
	s.IntVar(&f.limit, "limit", 100, "how many at most; 0: all")
	s.DurationVar(&f.time, "search-time", 0, "stop searching after this time, and say how to continue; 0: never (default 10s on a terminal, except with --limit 0)")
	s.StringVar(&f.token, "continue", "", "continue a search that has stopped, with the text that it printed")
	cli.NoVariable(s, "continue") // it belongs to one search
}

// search is one run of list.
type search struct {
	searchFlags
	filter client.Filter
	by     client.Order
	found  int
	// more means that a task matches beyond the limit. Without it, a token that is left means that
	// the search has not come to its end.
	more bool
}

func (c *caller) newSearch(f searchFlags, filter client.Filter) *search {
	s := &search{searchFlags: f, filter: filter, by: client.Order(strings.ToUpper(f.order.Value))}
	switch {
	case s.by != "":
	case c.asJSON():
		s.by = client.ByID
	case slices.Contains(finalStates, filter.State):
		s.by = client.ByFinished
	default:
		s.by = client.ByEnqueued
	}
	return s
}

// run calls use with each task, until the limit, the end of the list or the end of the time.
func (s *search) run(ctx context.Context, c *caller, use func(client.TaskInfo) error) error {
	for began := time.Now(); ; {
		size := paging.Size
		if s.limit > 0 {
			size = min(max(s.limit-s.found, 1), size)
		}
		tasks, next, err := c.client.ListPage(ctx, s.filter, client.PageOptions{Order: s.by, Size: size, Token: s.token})
		if s.fallBack(err) {
			c.notef("the tasks are in the order of their ids: the store can't list them by time yet")
			continue
		}
		if s.more = s.limit > 0 && s.found == s.limit && len(tasks) > 0; s.more || err != nil {
			return err
		}
		for _, t := range tasks {
			if err := use(t); err != nil {
				return err
			}
		}
		s.found, s.token = s.found+len(tasks), next
		if next == "" || s.time > 0 && time.Since(began) >= s.time {
			return nil
		}
	}
}

// fallBack changes to the order by ID if err refuses an order that the user has not asked for.
func (s *search) fallBack(err error) bool {
	refusal, is := errors.AsType[*client.Error](err)
	if !is || s.order.Value != "" || s.token != "" || s.by == client.ByID {
		return false
	}
	if refusal.Reason != string(reason.NotIndexed) {
		return false
	}
	s.by = client.ByID
	return true
}

// rest returns the flags that continue the search.
func (s *search) rest() string {
	return fmt.Sprintf("--order %s --continue=%s", strings.ToLower(string(s.by)), s.token)
}
