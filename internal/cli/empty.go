package cli

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// Shells and Compose turn an unset variable into an empty value, as in --store "$DATABASE_URL". So an empty variable
// counts as unset, and an empty flag is refused where it would do harm.

// readsEmptyVariable is the annotation that ReadEmptyVariable sets.
const readsEmptyVariable = "variable-empty"

// portFlags are the flags for which an empty value turns a port off. A name means the same in all programs.
var portFlags = []string{"grpc", "http", "legacy-clients", "legacy-workers"}

// ReadEmptyVariable makes an empty variable set these flags. It is for filters that refuse an empty value, since they
// would select more without it.
func ReadEmptyVariable(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		annotate(flags.Lookup(name), readsEmptyVariable, "")
	}
}

// countsAsUnset reports whether a flag ignores a variable with this text.
func countsAsUnset(f *pflag.Flag, text string) bool {
	_, readsEmpty := annotation(f, readsEmptyVariable)
	takesEmpty := readsEmpty || slices.Contains(portFlags, f.Name)
	return isBlank(text) && !takesEmpty
}

func isBlank(text string) bool { return strings.TrimSpace(text) == "" }

// RefuseEmpty returns an error if one of these flags is given with an empty value. It skips those that flags lacks.
func RefuseEmpty(flags *pflag.FlagSet, names ...string) error {
	for _, name := range names {
		if flags.Changed(name) && isBlank(flags.Lookup(name).Value.String()) {
			return Usagef("--%s is empty: give a value, or remove it", name)
		}
	}
	return nil
}

// protects reports whether a flag sets a login or TLS, or names the file that may.
func protects(flag string) bool {
	return flag == "auth" || flag == "config" || strings.HasSuffix(flag, "token-file") || strings.Contains(flag, "tls-")
}

// refuseLostProtection returns an error if an empty flag hides the login or the TLS of a file or a variable.
func refuseLostProtection(flags *pflag.FlagSet, all []override) error {
	for _, o := range all {
		name := strings.TrimPrefix(o.flag, "--")
		if protects(name) && isBlank(flags.Lookup(name).Value.String()) {
			return Usagef("%s is empty, and would turn off what %s sets: give a value, or remove one of the two",
				o.flag, o.ignored)
		}
	}
	return nil
}
