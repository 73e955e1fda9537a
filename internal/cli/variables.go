package cli

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"
)

// One environment often serves several programs, so a variable must mean the same to all of them.
// The functions below are for flags that share their name with a flag of another meaning. They
// set these annotations.
const (
	ownVariable   = "variable"          // the name of the flag's variable; "" if it has none
	readsShared   = "variable-fallback" // see PreferVariable
	variableNeeds = "variable-needs"    // see VariableNeeds
	setByVariable = "variable-applied"  // the variable that has set the flag
)

func annotate(f *pflag.Flag, key, value string) {
	if f.Annotations == nil {
		f.Annotations = map[string][]string{}
	}
	f.Annotations[key] = []string{value}
}

func annotation(f *pflag.Flag, key string) (value string, ok bool) {
	if v := f.Annotations[key]; len(v) > 0 {
		return v[0], true
	}
	return "", false
}

// NoVariable makes a flag ignore the environment.
func NoVariable(flags *pflag.FlagSet, flag string) { annotate(flags.Lookup(flag), ownVariable, "") }

// OwnVariable gives a flag another variable than that with its name, which means something else.
func OwnVariable(flags *pflag.FlagSet, flag, variable string) {
	annotate(flags.Lookup(flag), ownVariable, variable)
}

// PreferVariable gives a flag a variable of its own, because the one with its name has another
// type elsewhere. Released programs read that one, so the flag falls back on it if the value has
// the flag's type.
func PreferVariable(flags *pflag.FlagSet, flag, variable string) {
	f := flags.Lookup(flag)
	annotate(f, ownVariable, variable)
	annotate(f, readsShared, "")
}

// VariableNeeds makes a flag ignore its variable unless the flag other is given.
func VariableNeeds(flags *pflag.FlagSet, flag, other string) {
	annotate(flags.Lookup(flag), variableNeeds, other)
}

// SetByVariable returns the variable that has set a flag, or "".
func SetByVariable(flags *pflag.FlagSet, flag string) string {
	name, _ := annotation(flags.Lookup(flag), setByVariable)
	return name
}

// variableOf returns the name of a flag's variable; "" if it has none.
func variableOf(f *pflag.Flag) string {
	if name, ok := annotation(f, ownVariable); ok {
		return name
	}
	return envName(f.Name)
}

// variable is an environment variable that is set.
type variable struct {
	name, text string
	shared     bool // see PreferVariable: a text of another type than the flag's is for another command
}

// variableFor returns the variable that applies to a flag, if one is set.
func variableFor(flags *pflag.FlagSet, f *pflag.Flag) (v variable, isSet bool) {
	if other, ok := annotation(f, variableNeeds); ok && !flags.Changed(other) {
		return v, false
	}
	if text, ok := lookupVariable(variableOf(f)); ok && !countsAsUnset(f, text) {
		return variable{name: variableOf(f), text: text}, true
	}
	if _, ok := annotation(f, readsShared); !ok {
		return v, false
	}
	placeholder, _ := pflag.UnquoteUsage(f)
	text, ok := lookupVariable(envName(f.Name))
	isSet = ok && !countsAsUnset(f, text) && (placeholder != "FILE" || namesFile(text))
	return variable{name: envName(f.Name), text: text, shared: true}, isSet
}

// values returns the values that v gives to a flag.
func (v variable) values(f *pflag.Flag) []string {
	if repeatable(f) {
		return strings.FieldsFunc(v.text, func(r rune) bool { return r == '\n' || r == '\r' })
	}
	return []string{v.text}
}

// applyVariable sets a flag from the environment, if that has a value for it.
func applyVariable(flags *pflag.FlagSet, f *pflag.Flag) error {
	v, isSet := variableFor(flags, f)
	if !isSet {
		return nil
	}
	for _, value := range v.values(f) {
		isValid := setText(flags, f, value) == nil
		if !isValid && v.shared {
			return nil
		}
		if !isValid {
			// Set's error names the flag, but the value came from the variable: use the error of
			// the value alone.
			return fmt.Errorf("the environment variable %s is %q: %w", v.name, value, f.Value.Set(value))
		}
		annotate(f, setByVariable, v.name)
	}
	return nil
}

// lookupVariable is os.LookupEnv without the variables by which a worker describes a task to its
// command: they are no settings for a client that the command starts.
func lookupVariable(name string) (value string, ok bool) {
	value, ok = os.LookupEnv(name)
	if what := strings.TrimPrefix(name, "REPARTO_"); what == "FUNCTION" || what == "ATTEMPT" {
		if ofTask, inTask := os.LookupEnv("REPARTO_TASK_" + what); inTask && ofTask == value {
			return "", false
		}
	}
	return value, ok
}

// namesFile reports whether a text is meant as the name of a file. The file need not exist, so
// that a mistyped name is still an error.
func namesFile(s string) bool {
	info, err := os.Stat(s)
	return err == nil && !info.IsDir() || strings.ContainsAny(s, `./\`)
}
