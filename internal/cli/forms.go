package cli

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/internal/host/flagunit"
	"reparto/internal/host/location"
	"reparto/internal/text/parse"
	"reparto/internal/text/timespan"
)

// reading converts what a user has typed to what a flag of pflag reads.
type reading func(typed string) (plain string, err error)

// textReadings has the flags whose text has a normal form. A name means the same in all programs.
var textReadings = map[string]reading{
	"store": location.Location, "default-store": location.Location,
	"blobs": location.Location, "database": location.Location, "link": location.Location, "rabbitmq": location.Location,
	"auth": location.Path, "schedules": location.Path,
	"migrate": lowerCase, "http-metrics": lowerCase, "tls-client-auth": lowerCase,
}

func lowerCase(s string) (string, error) { return strings.ToLower(strings.TrimSpace(s)), nil }

// readingOf returns the reading of a flag, or nil if it takes its text as it is.
func readingOf(f *pflag.Flag) reading {
	switch placeholder, _ := pflag.UnquoteUsage(f); f.Value.Type() {
	case "bool":
		return via(parse.Bool, strconv.FormatBool)
	case "duration":
		return via(parse.Duration, time.Duration.String)
	case "float64":
		read := parse.Float
		if flagunit.IsRate(f) {
			read = parse.PerSecond
		}
		return via(read, func(n float64) string { return strconv.FormatFloat(n, 'g', -1, 64) })
	case "int", "int64", "uint", "uint64":
		read := func(s string) (int64, error) { return parse.Int(s, 64) }
		if flagunit.IsSize(f) {
			read = parse.Size
		} else if flagunit.IsRate(f) {
			read = wholePerSecond
		}
		return via(read, func(n int64) string { return strconv.FormatInt(n, 10) })
	case "string":
		if strings.Contains(placeholder, "FILE") {
			return location.Path
		}
		return textReadings[f.Name]
	}
	return nil
}

// wholePerSecond reads a rate for a flag that takes no fractions.
func wholePerSecond(typed string) (int64, error) {
	rate, err := parse.PerSecond(typed)
	if err == nil && (rate != math.Trunc(rate) || math.Abs(rate) > math.MaxInt32) {
		err = errors.New("give a whole number of events a second, such as 10 or 10/s")
	}
	return int64(rate), err
}

func via[T any](read func(string) (T, error), format func(T) string) reading {
	return func(typed string) (string, error) {
		v, err := read(typed)
		return format(v), err
	}
}

// typedFlag is a flag of pflag that accepts the forms of package parse.
type typedFlag struct {
	pflag.Value
	read reading
}

func (f *typedFlag) Set(typed string) error {
	plain, err := f.read(typed)
	if err != nil {
		return err
	}
	return f.Value.Set(plain)
}

func (f *typedFlag) String() string {
	text := f.Value.String()
	if d, err := time.ParseDuration(text); err == nil && f.Type() == "duration" {
		return timespan.Exact(d)
	}
	return text
}

var aroundComma = regexp.MustCompile(`\s*,\s*`)

// setText sets a flag from a variable or a file, where a list may have spaces after its commas.
func setText(flags *pflag.FlagSet, f *pflag.Flag, text string) error {
	if f.Value.Type() == "stringSlice" {
		text = aroundComma.ReplaceAllString(strings.TrimSpace(text), ",")
	}
	return flags.Set(f.Name, text)
}

// acceptTypedForms makes the flags of c accept the forms of package parse. The help and
// --print-config still show plain forms, which every version reads.
func acceptTypedForms(c *cobra.Command) {
	accept := func(f *pflag.Flag) {
		switch f.Value.(type) {
		case *typedFlag, *helpAll:
			return
		}
		if read := readingOf(f); read != nil {
			f.Value = &typedFlag{f.Value, read}
		}
		if f.Value.Type() == "duration" {
			f.DefValue = f.Value.String()
		}
	}
	c.Flags().VisitAll(accept)
	c.PersistentFlags().VisitAll(accept)
}
