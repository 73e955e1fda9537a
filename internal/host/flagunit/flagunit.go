// Package flagunit declares flags whose numbers have a unit. Package cli lets them accept forms such as 10MiB and 10/s.
//
//	flagunit.Size(flags, &o.MaxPayload, "max-payload", 1<<20, "the largest payload")
package flagunit

import (
	"slices"

	"github.com/spf13/pflag"
)

// annotation is the key of a flag's unit in its Annotations.
const annotation = "unit"

// Size defines a flag that takes a number of bytes.
func Size[N int | int64](f *pflag.FlagSet, p *N, name string, value N, usage string) {
	define(f, p, name, value, usage).Annotations = map[string][]string{annotation: {"size"}}
}

// Rate defines a flag that takes a number of events in a second.
func Rate[N int | float64](f *pflag.FlagSet, p *N, name string, value N, usage string) {
	define(f, p, name, value, usage).Annotations = map[string][]string{annotation: {"rate"}}
}

func define[N int | int64 | float64](f *pflag.FlagSet, p *N, name string, value N, usage string) *pflag.Flag {
	switch p := any(p).(type) {
	case *int:
		f.IntVar(p, name, int(value), usage)
	case *int64:
		f.Int64Var(p, name, int64(value), usage)
	case *float64:
		f.Float64Var(p, name, float64(value), usage)
	}
	return f.Lookup(name)
}

// IsSize reports whether Size has defined the flag.
func IsSize(f *pflag.Flag) bool { return slices.Contains(f.Annotations[annotation], "size") }

// IsRate reports whether Rate has defined the flag.
func IsRate(f *pflag.Flag) bool { return slices.Contains(f.Annotations[annotation], "rate") }
