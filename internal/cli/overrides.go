package cli

import (
	"io"
	"log/slog"
	"reflect"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/border/textport/classiclog"
)

// override says that a flag on the command line hides a different value in another source. It holds neither value,
// since either may be a secret.
type override struct {
	flag    string // with its dashes
	ignored string // the name of a variable, or FILE:LINE
}

// overriddenVariables returns the variables that differ from their flags. Call it while only the command line has
// been applied.
func overriddenVariables(flags *pflag.FlagSet) (all []override) {
	flags.Visit(func(f *pflag.Flag) {
		v, isSet := variableFor(flags, f)
		if !isSet || !fromEnv(f) {
			return
		}
		values := v.values(f)
		same, err := holds(f, values, false)
		isForAnotherCommand := v.shared && err != nil // it has another type there
		if !same && !isForAnotherCommand {
			all = append(all, override{"--" + f.Name, v.name})
		}
	})
	return all
}

// holds reports whether f has the value that setAll would give it, in any spelling. It does not change f. It returns
// an error if the values are invalid.
func holds(f *pflag.Flag, values []string, listed bool) (bool, error) {
	scratch := pflag.NewFlagSet("", pflag.ContinueOnError)
	other := scratch.VarPF(blank(f.Value), f.Name, "", "")
	if err := setAll(scratch, other, values, listed); err != nil {
		return false, err
	}
	if list, is := f.Value.(pflag.SliceValue); is {
		return slices.Equal(list.GetSlice(), other.Value.(pflag.SliceValue).GetSlice()), nil
	}
	return f.Value.String() == other.Value.String(), nil
}

// blank returns a new value that reads the same texts as v, and shares no state with it.
func blank(v pflag.Value) pflag.Value {
	switch v := v.(type) {
	case *singleValue:
		return blank(v.Value)
	case *typedFlag:
		return &typedFlag{blank(v.Value), v.read}
	case *Choice:
		return &Choice{Allowed: v.Allowed}
	case pflag.SliceValue:
		lists := pflag.NewFlagSet("", pflag.ContinueOnError)
		lists.StringSlice("stringSlice", nil, "")
		lists.StringArray("stringArray", nil, "")
		if list := lists.Lookup(v.(pflag.Value).Type()); list != nil {
			return list.Value
		}
		return lists.Lookup("stringArray").Value
	}
	return reflect.New(reflect.TypeOf(v).Elem()).Interface().(pflag.Value)
}

const overrideMessage = "a flag overrides a different value"

func logOverrides(log *slog.Logger, all []override) {
	for _, o := range all {
		log.Warn(overrideMessage, "flag", o.flag, "ignored", o.ignored, "do", "remove one of the two")
	}
}

// warnOfOverrides writes the warnings to standard error, in the format of the server's log.
func warnOfOverrides(c *cobra.Command, all []override) {
	if len(all) > 0 {
		logOverrides(logOf(c.Flags()).Logger(io.Discard, c.ErrOrStderr(), classiclog.Options{}), all)
	}
}
