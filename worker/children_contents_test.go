package worker_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/worker"
)

// itemsOfPass returns a function that gives the first pass one list of letters, and all others another.
func itemsOfPass(first, later string) func(*shop) []string {
	return func(s *shop) []string {
		if s.effect("pass") == 1 {
			return strings.Split(first, "")
		}
		return strings.Split(later, "")
	}
}

func echoes(items []string) (tasks []worker.ChildTask) {
	for _, item := range items {
		tasks = append(tasks, worker.ChildTask{Function: "echo", Payload: []byte(item)})
	}
	return tasks
}

// fanOut fails unless the results of the items, joined, are want.
func fanOut(ctx context.Context, items []string, want string) error {
	children, err := worker.StartAll(ctx, "part", echoes(items))
	if err != nil {
		return err
	}
	results, err := worker.WaitAll(ctx, children...)
	if got := string(bytes.Join(results, nil)); err == nil && got != want {
		return fmt.Errorf("got the results %s", got)
	}
	return err
}

func TestStartAll_ListChanges_EachItemGetsItsOwnResult(t *testing.T) {
	for name, c := range map[string]struct {
		first, later, results string
		warnings              int
	}{
		"reordered":      {"abc", "cab", "cab", 0},
		"equal items":    {"aab", "baa", "baa", 0},
		"shifted":        {"abc", "bcd", "bcd", 0},
		"shorter":        {"abc", "c", "c", 0},
		"longer":         {"ab", "xab", "xab", 0},
		"one twice":      {"aa", "ba", "ba", 0},
		"merely differs": {"abc", "axy", "abc", 1},
		"today's date":   {"ab", "bbb", "abb", 1},
	} {
		t.Run(name, func(t *testing.T) {
			items := itemsOfPass(c.first, c.later)
			handler := func(ctx context.Context, s *shop) error { return fanOut(ctx, items(s), c.results) }
			atShop(t, handler, func(at *site, s *shop) {
				at.wantResult("ok")
				s.wantWarnings(at, "another function or payload", c.warnings)
			})
		})
	}
}

// hidesChildren makes the second assignment lack children, as if their parent's write had been lost.
func hidesChildren(names ...string) func(*pb.WorkResponse) {
	return func(f *pb.WorkResponse) {
		for _, task := range f.GetAssignTasks() {
			if task.GetFunction() == "run" && task.GetAttempt() == 2 {
				task.Inputs = slices.DeleteFunc(task.Inputs, func(in *pb.Input) bool {
					return slices.Contains(names, in.GetName())
				})
			}
		}
	}
}

func TestStartAll_AnswerShowsAnotherOrder_MatchesAgainOrFails(t *testing.T) {
	for first, fails := range map[string]bool{"ab": false, "a": true} {
		atSite(t, func(at *site) {
			s, items := &shop{edit: hidesChildren("part/0", "part/1")}, itemsOfPass(first, "ba")
			s.open(at, func(ctx context.Context) error { return fanOut(ctx, items(s), "ba") })
			at.begin("")
			if fails {
				at.wantFailure("CHILDREN_REORDERED", "another order")
			} else {
				at.wantResult("ok")
			}
		})
	}
}

func TestStart_NamesAndContentsAreSwapped_Fails(t *testing.T) {
	for name, c := range map[string]struct {
		first, later string
		fails        bool
	}{
		"all were started": {"ab", "ba", true},
		"one was started":  {"a", "ba", true},
		"merely differs":   {"ab", "xy", false},
		"now like another": {"ab", "aa", false},
		"like a later one": {"ab", "bb", false},
		"today's date":     {"abb", "bbbb", false},
		"content, name":    {"ab", "bx", true},
		"name, content":    {"ab", "xa", true},
	} {
		t.Run(name, func(t *testing.T) {
			items := itemsOfPass(c.first, c.later)
			atShop(t, func(ctx context.Context, s *shop) (err error) {
				for i, task := range echoes(items(s)) {
					err = errors.Join(err, errorOf(worker.Start(ctx, fmt.Sprint("item/", i), task)))
				}
				return errors.Join(err, nap(ctx))
			}, func(at *site, s *shop) {
				if c.fails {
					at.wantFailure("CHILDREN_REORDERED", "another item")
					return
				}
				at.wantResult("ok")
				s.wantWarnings(at, "another function or payload, and keeps those: harmless if a deploy", 1)
			})
		})
	}
}
