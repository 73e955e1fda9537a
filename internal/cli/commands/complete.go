package commands

import (
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

// A completion takes at most completionTime, looks at most at maxScanned entries of the
// balancer, and offers at most maxCompletions.
const (
	completionTime = time.Second
	maxScanned     = 1000
	maxCompletions = 100
)

// names lists completions from a balancer.
type names func(ctx context.Context, c *client.Client) iter.Seq2[cobra.Completion, error]

// complete returns a completion function that offers names from the balancer, without those
// that are arguments already. It offers nothing if there is no connection or no right to
// list them.
func complete(balancer *cli.Peer, list names) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) (found []cobra.Completion, _ cobra.ShellCompDirective) {
		const directive = cobra.ShellCompDirectiveNoFileComp
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTime)
		defer cancel()
		if err := cli.ApplyEnvironment(cmd); err != nil {
			return nil, directive
		}
		conn, err := balancer.Dial(ctx, nil)
		if err != nil {
			return nil, directive
		}
		defer func() { _ = conn.Close() }() // nothing depends on it
		c := client.New(conn, client.WithConnectTimeout(completionTime))
		defer func() { _ = c.Close() }()
		scanned := 0
		for name, err := range list(ctx, c) {
			if err != nil || scanned == maxScanned || len(found) == maxCompletions {
				break
			}
			word, _, _ := strings.Cut(name, "\t")
			if scanned++; strings.HasPrefix(word, typed) && !slices.Contains(args, word) {
				found = append(found, name)
			}
		}
		return found, directive
	}
}

// firstOnly completes only the first argument.
func firstOnly(f cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return f(cmd, args, typed)
	}
}

func functionNames(ctx context.Context, c *client.Client) iter.Seq2[cobra.Completion, error] {
	return func(yield func(cobra.Completion, error) bool) {
		for f, err := range admin.New(c).Functions(ctx) {
			if !yield(cobra.CompletionWithDesc(f.Name, display.Count(f.Workers, "worker", "workers")), err) {
				return
			}
		}
	}
}

func workerIDs(ctx context.Context, c *client.Client) iter.Seq2[cobra.Completion, error] {
	return func(yield func(cobra.Completion, error) bool) {
		for w, err := range admin.New(c).Workers(ctx, "") {
			if !yield(cobra.CompletionWithDesc(w.ID, w.Address), err) {
				return
			}
		}
	}
}

// taskIDsIn lists the ids of enqueued tasks in some states, or in all if none are given.
func taskIDsIn(states ...client.State) names {
	return func(ctx context.Context, c *client.Client) iter.Seq2[cobra.Completion, error] {
		return func(yield func(cobra.Completion, error) bool) {
			for t, err := range c.List(ctx, client.Filter{}) {
				if err == nil && len(states) > 0 && !slices.Contains(states, t.State) {
					continue
				}
				if !yield(cobra.CompletionWithDesc(t.ID, t.Function+" "+string(t.State)+" "+display.Age(t.Enqueued)), err) {
					return
				}
			}
		}
	}
}
