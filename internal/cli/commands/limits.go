package commands

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/limitform"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/core/task"
	"reparto/internal/wire/forward"
)

const limitsLong = `limits changes the limits of a function that the flags name, and prints all its
limits. The value 0 removes a limit. Values of the form PATTERN=VALUE replace
all such values of their flag, and an empty value removes them: --key-weight ''.

Limits apply to queued tasks too; running tasks continue. They survive a restart
and reach all balancers that share the store. Each balancer applies them to its
own tasks, unless the function has --scope cluster, --key-order, --key-debounce
or keep-first. The flags --default-* apply to new tasks that don't name the
option themselves. See docs/guides/concurrency.md.`

const limitsExamples = `  client functions limits sum --key-max-running 3 --key-rate 50/s
  client functions limits sum --key-weight 'paid-*=5' --on-limit refuse
  client functions limits sum --key-max-running 3 --key-max-running 'paid-*=10'
  client functions limits call-bank --scope cluster --rate 50/s
  client functions limits apply-event --key-order strict
  client functions limits reindex --key-debounce 10s
  client functions limits predict --balance least-busy --max-wait 6s
  client functions limits resize --default-max-attempts 5 --default-retention 7d
  client functions limits sum
  client functions limits sum --clear`

// limitsFlags are the command's flags.
type limitsFlags struct {
	caller
	clear bool
	given map[string]string // by the name of the field
}

func newLimits() *cobra.Command {
	f := &limitsFlags{given: map[string]string{}}
	cmd := &cobra.Command{
		Use: "limits [flags] FUNCTION", Short: "Show or change the limits of a function and of its keys", Long: limitsLong, Example: limitsExamples,
		Args: cobra.ExactArgs(1), DisableFlagsInUseLine: true, ValidArgsFunction: firstOnly(complete(&f.balancer, functionNames)),
	}
	f.addFlags(cmd.Flags())
	for _, part := range limitform.Fields {
		if part.Under != "" {
			continue
		}
		cmd.Flags().Func(part.Name, part.Usage, func(text string) error {
			return limitform.AddFlag(f.given, part.Name, text)
		})
		if strings.HasPrefix(part.Name, limitform.DefaultPrefix) {
			cli.NoVariable(cmd.Flags(), part.Name) // REPARTO_DEFAULT_RETENTION is the balancer's
		}
		_ = cmd.RegisterFlagCompletionFunc(part.Name, cobra.FixedCompletions(part.Choices, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
	}
	cmd.Flags().BoolVar(&f.clear, "clear", false, "remove all limits that the other flags don't name")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := f.checkSyntax(); err != nil {
			return cli.Exit(cli.Usage, err)
		}
		return f.with(cmd, func(ctx context.Context) error { return f.run(ctx, args[0]) })
	}
	return cmd
}

// checkSyntax checks the flags before the balancer is asked for the limits that they change.
func (f *limitsFlags) checkSyntax() error {
	if err := f.apply(&task.FunctionLimits{}); !errors.Is(err, limitform.ErrNoSuchRate) {
		return err
	}
	return nil
}

// apply changes l as the flags say.
func (f *limitsFlags) apply(l *task.FunctionLimits) error {
	if f.clear {
		*l = task.FunctionLimits{}
	}
	for _, part := range limitform.Fields {
		if text, given := f.given[part.Name]; given {
			if err := part.Set(l, text); err != nil {
				return err
			}
		}
	}
	if f.given["scope"] != "" {
		return limitform.CheckGivenScope(l)
	}
	return nil
}

func (f *limitsFlags) run(ctx context.Context, function string) error {
	was, inFile, err := f.admin.FunctionLimits(ctx, function)
	if err != nil {
		return err
	}
	l := limitsFromSDK(&was)
	if f.clear || len(f.given) > 0 {
		if err := cmp.Or(f.apply(&l), l.Check()); err != nil {
			return cli.Exit(cli.Usage, err)
		}
		if err := f.store(ctx, function, &l); err != nil {
			return err
		}
		f.noteUnshared(ctx)
	}
	f.noteForwarded(ctx, function)
	f.noteRoute(ctx, function)
	if f.asJSON() {
		return f.json(struct {
			Limits admin.FunctionLimits `json:"limits"`
			InFile bool                 `json:"in_file"`
		}{limitsToSDK(&l), inFile})
	}
	if l.IsZero() {
		f.printf("%s has no limits\n", display.Clean(function))
	}
	f.print(ctx, &l)
	if inFile {
		f.notef("These limits come from the balancer's file of --functions.")
	}
	return nil
}

// store sends those limits in l that the flags name, and changes l to all limits that the function then has.
func (f *limitsFlags) store(ctx context.Context, function string, l *task.FunctionLimits) error {
	atEachBalancer := f.given["scope"] != "" && l.Scope == task.ScopeBalancer
	if f.clear {
		all := limitsToSDK(l)
		all.Replace = true
		if atEachBalancer {
			all.Scope = admin.ScopeBalancer
		}
		return f.admin.SetFunctionLimits(ctx, function, all)
	}
	req := limitform.ToUpdate(function, l, slices.Sorted(maps.Keys(f.given)))
	if atEachBalancer {
		req.Limits.Scope = pb.Scope_SCOPE_BALANCER
	}
	resp := &pb.UpdateFunctionLimitsResponse{}
	if err := f.client.Invoke(ctx, pb.AdminService_UpdateFunctionLimits_FullMethodName, req, resp); err != nil {
		return err
	}
	*l = limitform.FromWire(resp.GetLimits())
	return nil
}

// noteForwarded mentions /http/NAME if that is known, since --forward takes NAME alone.
func (f *limitsFlags) noteForwarded(ctx context.Context, name string) {
	if !forward.IsName(name) {
		return
	}
	for known, err := range f.admin.ClusterView().Functions(ctx) {
		if err != nil || known.Name > forward.Prefix+name { // they come in the order of their names
			return
		}
		if known.Name == forward.Prefix+name {
			f.notef("The HTTP server %s is the function %s: give that name for its limits.", name, known.Name)
		}
	}
}

// print prints the limits in force, and changes l to them.
func (f *limitsFlags) print(ctx context.Context, l *task.FunctionLimits) {
	l.Rate.Burst, l.KeyRate.Burst = l.Rate.EffectiveBurst(), l.KeyRate.EffectiveBurst()
	for i := range l.KeyRateFor {
		l.KeyRateFor[i].Rate.Burst = l.KeyRateFor[i].Rate.EffectiveBurst()
	}
	if l.ClusterWide() {
		l.Scope = task.ScopeCluster
	}
	width := 16
	if l.Defaults != (task.FunctionDefaults{}) {
		width = len("default-attempt-timeout") + 1
	}
	for _, part := range limitform.Fields {
		for line := range strings.Lines(part.Get(l)) {
			f.printf("%-*s %s\n", width, part.Key(), display.Clean(strings.TrimSuffix(line, "\n")))
		}
	}
	if l.WithoutBalancing().OnlyDefaults() || l.ClusterWide() {
		return
	}
	nodes, _ := f.admin.Nodes(ctx) // the limits are right without the note
	if n := len(slices.DeleteFunc(nodes, func(n admin.Node) bool { return n.Name == "" })); n > 1 {
		f.printf("%-*s balancer: each of the %d balancers applies these limits to its own tasks; see --scope cluster\n", width, "scope", n)
	}
}

func limitsFromSDK(l *admin.FunctionLimits) task.FunctionLimits {
	to := task.FunctionLimits{
		MaxRunning: l.MaxRunning, Rate: task.Rate(l.Rate), KeyMaxRunning: l.KeyMaxRunning, KeyRate: task.Rate(l.KeyRate),
		OnLimit: task.OnLimit(l.OnLimit), Admit: task.Admit(l.Admit), Scope: task.Scope(l.Scope), KeyOrder: task.KeyOrder(l.KeyOrder), KeyDebounce: l.KeyDebounce,
		KeyDebounceMax: l.KeyDebounceMax, Balance: task.Balance(l.Balance), MaxWait: l.MaxWait,
		Defaults: task.FunctionDefaults{MaxAttempts: l.DefaultMaxAttempts, AttemptTimeout: l.DefaultAttemptTimeout, Retention: l.DefaultRetention},
	}
	for _, m := range l.KeyMaxRunningFor {
		to.KeyMaxRunningFor = append(to.KeyMaxRunningFor, task.KeyMaxRunning(m))
	}
	for _, r := range l.KeyRateFor {
		to.KeyRateFor = append(to.KeyRateFor, task.KeyRate{Pattern: r.Pattern, Rate: task.Rate(r.Rate)})
	}
	for _, w := range l.KeyWeights {
		to.Weights = append(to.Weights, task.KeyWeight(w))
	}
	return to
}

func limitsToSDK(l *task.FunctionLimits) admin.FunctionLimits {
	to := admin.FunctionLimits{
		MaxRunning: l.MaxRunning, Rate: admin.Rate(l.Rate), KeyMaxRunning: l.KeyMaxRunning, KeyRate: admin.Rate(l.KeyRate),
		OnLimit: admin.OnLimit(l.OnLimit), Admit: admin.Admit(l.Admit), Scope: admin.Scope(l.Scope), KeyOrder: admin.KeyOrder(l.KeyOrder), KeyDebounce: l.KeyDebounce,
		KeyDebounceMax: l.KeyDebounceMax, Balance: admin.Balance(l.Balance), MaxWait: l.MaxWait,
		DefaultMaxAttempts: l.Defaults.MaxAttempts, DefaultAttemptTimeout: l.Defaults.AttemptTimeout, DefaultRetention: l.Defaults.Retention,
	}
	for _, m := range l.KeyMaxRunningFor {
		to.KeyMaxRunningFor = append(to.KeyMaxRunningFor, admin.KeyMaxRunning(m))
	}
	for _, r := range l.KeyRateFor {
		to.KeyRateFor = append(to.KeyRateFor, admin.KeyRate{Pattern: r.Pattern, Rate: admin.Rate(r.Rate)})
	}
	for _, w := range l.Weights {
		to.KeyWeights = append(to.KeyWeights, admin.KeyWeight(w))
	}
	return to
}

const keysLong = `keys lists the keys of a function that are in use, those with the most queued
and running tasks first. The key - stands for tasks without one.
TOKEN is how long it takes until the key's rate allows another task, and OLDEST
how long its oldest queued task has waited. With --key-order or --key-debounce,
BEHIND counts the tasks that wait behind the first one of the key.`

func newKeys() *cobra.Command {
	c := &caller{}
	cmd := &cobra.Command{
		Use: "keys [flags] FUNCTION", Short: "List the busiest keys of a function", Long: keysLong,
		Args: cobra.ExactArgs(1), DisableFlagsInUseLine: true, ValidArgsFunction: firstOnly(complete(&c.balancer, functionNames)),
	}
	c.addFlags(cmd.Flags())
	c.addWatchFlags(cmd.Flags())
	c.addClusterFlag(cmd.Flags(), "add up the keys of all balancers that share the store")
	prefix := cmd.Flags().String("key-prefix", "", "only keys that begin with this")
	n := cmd.Flags().Int("top", 100, "how many keys to list, 1 to 1000")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *n < 1 || *n > 1000 {
			return cli.Usagef("--top is %d; give 1 to 1000", *n)
		}
		return c.withView(cmd, func(ctx context.Context) error {
			v := c.scoped()
			keys, total, err := v.Keys(ctx, args[0], *n, *prefix)
			if err != nil {
				return err
			}
			if int64(len(keys)) < total {
				c.notef("These are the %d busiest of %d keys.", len(keys), total)
			}
			defer c.noteScope(v.Coverage())
			return c.printKeys(keys)
		})
	}
	return cmd
}

func (c *caller) printKeys(keys []admin.Key) error {
	if c.asJSON() {
		for _, k := range keys {
			if err := c.json(k); err != nil {
				return err
			}
		}
		return nil
	}
	columns := []display.Column{
		{Head: "KEY", Least: 16}, {Head: "OWNER", Least: 8, Rank: 2}, {Head: "STATE"}, {Head: "QUEUED", Numeric: true}, {Head: "RUNNING", Numeric: true},
		{Head: "WEIGHT", Numeric: true, Rank: 3}, {Head: "TOKEN", Numeric: true}, {Head: "OLDEST", Numeric: true, Rank: 1},
	}
	if slices.ContainsFunc(keys, func(k admin.Key) bool { return k.Behind > 0 }) {
		columns = append(columns, display.Column{Head: "BEHIND", Numeric: true})
	}
	var rows [][]string
	for _, k := range keys {
		state := "open"
		if k.Limited {
			state = "limited"
		}
		rows = append(rows, []string{
			cmp.Or(display.Clean(k.Key), "-"), cmp.Or(display.Clean(k.Owner), "-"), state, strconv.FormatInt(k.Queued, 10), strconv.FormatInt(k.Running, 10),
			strconv.Itoa(k.Weight), display.Oldest(k.NextToken), display.Oldest(k.OldestAge), strconv.FormatInt(k.Behind, 10),
		}[:len(columns)])
	}
	return c.table(columns, rows)
}
