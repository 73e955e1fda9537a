package commands

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"reparto/client"
	"reparto/internal/cli/display"
	"reparto/internal/text/parse"
	"reparto/internal/text/textfile"
)

// maxAfterFile is more than 10,000 of the longest IDs need, in bytes.
const maxAfterFile = 4 << 20

// afterFlags name the tasks that a task waits for.
type afterFlags struct {
	lists, files []string
}

func (f *afterFlags) add(s *pflag.FlagSet, to *client.After) {
	s.StringArrayVar(&f.lists, "after", nil, "wait for the tasks with these `IDS`, between commas or white space; their outcomes are the inputs; may be repeated")
	s.StringArrayVar(&f.files, "after-file", nil, "as --after, with the ids in this `FILE`, as enqueue prints them")
	s.BoolVar(&to.Pipe, "pipe", false, "with --after ID: the result of that task is the payload")
	s.BoolVar(&to.Always, "always", false, "with --after: also run if some of those tasks did not succeed")
	s.BoolVar(&to.OmitResults, "omit-results", false, "with --after: the inputs have no results")
	withoutVariables(s, "after", "after-file", "pipe", "always", "omit-results")
}

func (f *afterFlags) given() bool { return len(f.lists)+len(f.files) > 0 }

// complete sets the IDs.
func (f *afterFlags) complete(to *client.After) error {
	if !f.given() && !to.IsZero() {
		return errors.New("--pipe, --always and --omit-results need --after")
	}
	for _, list := range f.lists {
		ids, err := parse.List(list)
		if err != nil {
			return fmt.Errorf("--after is %.64q; %w", list, err)
		}
		to.IDs = append(to.IDs, ids...)
	}
	for _, name := range f.files {
		ids, err := readIDs(name)
		if err != nil {
			return fmt.Errorf("--after-file %s: %w", name, err)
		}
		to.IDs = append(to.IDs, ids...)
	}
	return nil
}

func readIDs(name string) ([]string, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	defer func() { _ = file.Close() }() // it was only read
	text, err := io.ReadAll(io.LimitReader(textfile.NewText(file), maxAfterFile+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxAfterFile {
		return nil, fmt.Errorf("it has more than %d bytes; a task can wait for 10,000 others", maxAfterFile)
	}
	return parse.List(strings.ReplaceAll(string(text), textfile.ByteOrderMark, "")) // files may have been joined
}

// stateOf returns a state for people, which says if the task waits for others.
func stateOf(s client.State, w *client.Waiting) string {
	if w != nil && w.Open > 0 {
		return string(s) + " (waiting)"
	}
	return string(s)
}

// graphFields returns the lines of get about a task's dependencies.
func (c *caller) graphFields(t client.TaskInfo) (all [][2]string) {
	if len(t.After.IDs) > 0 {
		options := ""
		for _, o := range []struct {
			name string
			set  bool
		}{{"pipe", t.After.Pipe}, {"always", t.After.Always}, {"omit-results", t.After.OmitResults}} {
			if o.set {
				options += " (" + o.name + ")"
			}
		}
		all = append(all, [2]string{"after", someIDs(t.After.IDs, len(t.After.IDs)) + options})
	}
	if w := t.Waiting; w != nil {
		all = append(all, [2]string{"waits for", someIDs(w.IDs, w.Open)})
	}
	if cause := t.Cause; cause != nil {
		all = append(all, [2]string{"first cause", fmt.Sprintf("%s %s: %s", display.Clean(cause.ID), cause.State, c.failure(cause.Err, 200))})
	}
	return all
}

// someIDs names the first of a number of tasks.
func someIDs(ids []string, total int) string {
	ids = ids[:min(len(ids), 5)]
	text := display.Clean(strings.Join(ids, ", "))
	if total > len(ids) {
		text += fmt.Sprintf(" and %d more", total-len(ids))
	}
	return text
}
