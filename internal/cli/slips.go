package cli

import (
	"fmt"
	"os"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/text/parse"
)

// takesOneValue is the annotation that OneValue sets.
const takesOneValue = "one-value"

// OneValue makes flags refuse a second, different value. It is for those that narrow what a command changes,
// where the last value would silently undo the first. A switch may still be turned on after it was off.
func OneValue(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		annotate(flags.Lookup(name), takesOneValue, "")
	}
}

// enforceOneValue must follow all code that looks at the types of the values.
func enforceOneValue(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if _, one := annotation(f, takesOneValue); one && !repeatable(f) {
			f.Value = &singleValue{Value: f.Value}
		}
	})
}

type singleValue struct {
	pflag.Value
	given bool
}

func (v *singleValue) Set(text string) error {
	before := v.String()
	if err := v.Value.Set(text); err != nil {
		return err
	}
	wasOff := v.Type() == "bool" && before == "false"
	if v.given && !wasOff && v.String() != before {
		return fmt.Errorf("it is also given as %q: give one value", before)
	}
	v.given = true
	return nil
}

// dryRunFlag matches --dry-run, also with the dashes of a word processor.
var dryRunFlag = regexp.MustCompile(`(?i)^\s*\p{Pd}+dry[\p{Pd}_]?run\s*(=|$)`)

// GuardDryRun makes a command that changes something refuse a dry run that it would ignore: the flag where it is
// read as an argument or a value, and its variable if the command lacks the flag. It returns c.
func GuardDryRun(c *cobra.Command) *cobra.Command {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := checkDryRun(c.Flags(), args); err != nil {
			return err
		}
		return run(c, args)
	}
	return c
}

func checkDryRun(flags *pflag.FlagSet, args []string) (err error) {
	if i := slices.IndexFunc(args, dryRunFlag.MatchString); i >= 0 {
		return Usagef("%q is an argument here, so this would be no dry run: flags go before --", args[i])
	}
	variable := envName("dry-run")
	if value := os.Getenv(variable); value != "" && flags.Lookup("dry-run") == nil {
		if on, unclear := parse.Bool(value); on || unclear != nil {
			return Usagef("%s is set, and this command has no dry run: unset it to make the change", variable)
		}
	}
	flags.Visit(func(f *pflag.Flag) {
		if dryRunFlag.MatchString(f.Value.String()) {
			err = Usagef("--%s has taken %q as its value, so this would be no dry run: give it one", f.Name, f.Value)
		}
	})
	return err
}
