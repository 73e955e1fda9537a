package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/text/parse"
)

// envName returns the environment variable for a flag: REPARTO_DRAIN_TIMEOUT for
// --drain-timeout.
func envName(flag string) string {
	return "REPARTO_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// fromEnv reports whether a flag may be set in the environment. Flags for a single run,
// such as --help, may not.
func fromEnv(f *pflag.Flag) bool { return !momentary[f.Name] && !f.Hidden }

var momentary = map[string]bool{"help": true, "help-all": true, "version": true, "print-config": true}

// CommandEnvironment returns the environment for a command that this program runs for a
// task. It removes the token and the variables of this program's own flags, such as
// REPARTO_ID, which a client in that command would apply to itself. The variables for
// the connection to the balancer stay.
func CommandEnvironment(flags *pflag.FlagSet) []string {
	stays := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(Peer).AddFlags(stays)
	own := map[string]bool{TokenVariable: true}
	flags.VisitAll(func(f *pflag.Flag) { own[variableOf(f)] = stays.Lookup(f.Name) == nil })
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return own[name]
	})
}

// repeatable reports whether a flag may be given several times. In its environment
// variable, each line is one value.
func repeatable(f *pflag.Flag) bool {
	_, slice := f.Value.(pflag.SliceValue)
	_, pairs := f.Value.(*Pairs)
	return slice || pairs
}

// applyEnv sets the flags that were not given from the environment.
func applyEnv(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(f *pflag.Flag) {
		if err == nil && !f.Changed && fromEnv(f) {
			err = applyVariable(flags, f)
		}
	})
	return err
}

// describeEnv adds the names of the environment variables to --help.
func describeEnv(c *cobra.Command) {
	each := func(f *pflag.Flag) {
		if name := variableOf(f); fromEnv(f) && name != "" && !strings.Contains(f.Usage, "$"+name) {
			if _, shared := annotation(f, readsShared); shared {
				name += " or $" + envName(f.Name)
			}
			f.Usage += " [$" + name + "]"
		}
	}
	c.LocalFlags().VisitAll(each)
}

// Pairs is a flag of the form KEY=VALUE that may be given several times.
type Pairs map[string]string

// String, Set and Type implement pflag.Value.
func (p *Pairs) String() string {
	if p == nil || len(*p) == 0 {
		return ""
	}
	return fmt.Sprint(map[string]string(*p))
}

func (p *Pairs) Set(s string) error {
	key, value, ok := strings.Cut(s, "=")
	if !ok || key == "" {
		return fmt.Errorf("%q is not KEY=VALUE", s)
	}
	if before, twice := (*p)[key]; twice && before != value { // a completion parses flags twice
		return fmt.Errorf("%q is given twice", key)
	}
	if *p == nil {
		*p = Pairs{}
	}
	(*p)[key] = value
	return nil
}

func (*Pairs) Type() string { return "KEY=VALUE" }

// Choice is a flag that accepts one of a few words.
type Choice struct {
	Value   string
	Allowed []string
}

// String, Set and Type implement pflag.Value.
func (c *Choice) String() string { return c.Value }

func (c *Choice) Set(s string) error {
	if word, ok := parse.Word(s, c.Allowed); ok {
		c.Value = word
		return nil
	}
	return fmt.Errorf("%q is not one of %s", s, strings.Join(c.names(), ", "))
}

func (c *Choice) Type() string { return strings.Join(c.names(), "|") }

// names returns the allowed values without the empty one, which means that none is set.
func (c *Choice) names() []string {
	return slices.DeleteFunc(slices.Clone(c.Allowed), func(s string) bool { return s == "" })
}
