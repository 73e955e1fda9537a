package limitform

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"reparto/internal/core/task"
	"reparto/internal/text/parse"
)

// ErrNoSuchRate refuses a burst for a pattern that has no rate. It is the only error of Field.Set
// that depends on the limits.
var ErrNoSuchRate = errors.New("give key-rate that pattern too")

// byPattern returns the Field with the lines PATTERN=VALUE of another Field.
func byPattern(under string, get func(*task.FunctionLimits) string, set func(*task.FunctionLimits, string) error) Field {
	return Field{Name: under + "-for", Under: under, Lines: true, Get: get, Set: set}
}

// AddFlag adds the value of a flag to given, which has the texts for Field.Set by Field.Name. A
// flag without a value empties its patterns. That removes no other limit, since it may come from an unset variable.
func AddFlag(given map[string]string, flag, value string) error {
	value = strings.TrimSpace(value)
	if value == "" && !takesPatterns(flag) {
		return errors.New("it is empty: give a value, such as 0 or none to remove the limit, or leave the flag out")
	}
	for _, f := range Fields {
		hasPattern := strings.Contains(value, "=")
		switch {
		case f.Key() != flag:
		case f.Lines && (f.Under == "" || hasPattern || value == ""):
			given[f.Name] += "\n" + value
		case !f.Lines && value != "" && !(hasPattern && takesPatterns(flag)):
			given[f.Name] = value
		}
	}
	return nil
}

// takesPatterns reports whether a flag or a key takes lines PATTERN=VALUE.
func takesPatterns(key string) bool {
	return slices.ContainsFunc(Fields, func(f Field) bool { return f.Lines && f.Key() == key })
}

// patternLine returns the line PATTERN=VALUE. A pattern that begins or ends with a space is put in quotes, and so is
// one that would be read as such a quoted pattern.
func patternLine(pattern, value string) string {
	if needsQuotes(pattern) {
		pattern = strconv.Quote(pattern)
	}
	return pattern + "=" + value
}

func needsQuotes(pattern string) bool { return readPattern(pattern) != pattern }

// readPattern returns the pattern of a line, without the spaces around it. Keys may contain quotes, so it removes only
// those that patternLine would add.
func readPattern(text string) string {
	text = strings.TrimSpace(text)
	inner, err := strconv.Unquote(text)
	isQuoted := err == nil && text[0] == '"'
	if isQuoted && needsQuotes(inner) {
		return inner
	}
	return text
}

// eachLine calls use for each line PATTERN=VALUE, without the spaces around the two. It skips blank lines. A key may
// contain =, and a value does not.
func eachLine(text, name, example string, use func(pattern, value string) error) error {
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		if strings.TrimSpace(line) == "" {
			continue
		}
		i := strings.LastIndexByte(line, '=')
		value := strings.TrimSpace(line[i+1:])
		isPair := i >= 0 && value != ""
		if !isPair || use(readPattern(line[:i]), value) != nil {
			return fmt.Errorf("%s is %.64q; give a pattern and %s", name, line, example)
		}
	}
	return nil
}

// eachNumber is eachLine for whole numbers.
func eachNumber(text, name string, use func(pattern string, n int)) error {
	return eachLine(text, name, "a whole number, such as paid-*=5", func(pattern, value string) error {
		n, err := parse.Int(value, strconv.IntSize)
		use(pattern, int(n))
		return err
	})
}

func getWeights(l *task.FunctionLimits) string {
	var lines []string
	for _, w := range l.Weights {
		lines = append(lines, patternLine(w.Pattern, strconv.Itoa(w.Weight)))
	}
	return strings.Join(lines, "\n")
}

func setWeights(l *task.FunctionLimits, text string) error {
	l.Weights = nil
	return eachNumber(text, "key-weight", func(pattern string, n int) {
		l.Weights = append(l.Weights, task.KeyWeight{Pattern: pattern, Weight: n})
	})
}

func getMaxRunningFor(l *task.FunctionLimits) string {
	var lines []string
	for _, m := range l.KeyMaxRunningFor {
		lines = append(lines, patternLine(m.Pattern, strconv.Itoa(m.MaxRunning)))
	}
	return strings.Join(lines, "\n")
}

func setMaxRunningFor(l *task.FunctionLimits, text string) error {
	l.KeyMaxRunningFor = nil
	return eachNumber(text, "key-max-running", func(pattern string, n int) {
		l.KeyMaxRunningFor = append(l.KeyMaxRunningFor, task.KeyMaxRunning{Pattern: pattern, MaxRunning: n})
	})
}

func getRatesFor(l *task.FunctionLimits) string {
	var lines []string
	for _, r := range l.KeyRateFor {
		lines = append(lines, patternLine(r.Pattern, cmp.Or(r.Rate.String(), "0")))
	}
	return strings.Join(lines, "\n")
}

// setRatesFor keeps the burst of each pattern that still has a rate.
func setRatesFor(l *task.FunctionLimits, text string) error {
	bursts := map[string]int{}
	for _, r := range l.KeyRateFor {
		bursts[r.Pattern] = r.Rate.Burst
	}
	l.KeyRateFor = nil
	return eachLine(text, "key-rate", "a rate, such as paid-*=50/s", func(pattern, value string) error {
		r := task.Rate{Burst: bursts[pattern]}
		err := setRate("key-rate", &r, value)
		l.KeyRateFor = append(l.KeyRateFor, task.KeyRate{Pattern: pattern, Rate: r})
		return err
	})
}

func getBurstsFor(l *task.FunctionLimits) string {
	var lines []string
	for _, r := range l.KeyRateFor {
		if r.Rate.Burst != 0 {
			lines = append(lines, patternLine(r.Pattern, strconv.Itoa(r.Rate.Burst)))
		}
	}
	return strings.Join(lines, "\n")
}

func setBurstsFor(l *task.FunctionLimits, text string) error {
	bursts := map[string]int{}
	if err := eachNumber(text, "key-burst", func(pattern string, n int) { bursts[pattern] = n }); err != nil {
		return err
	}
	l.KeyRateFor = slices.Clone(l.KeyRateFor)
	for i := range l.KeyRateFor {
		r := &l.KeyRateFor[i]
		r.Rate.Burst = bursts[r.Pattern]
		delete(bursts, r.Pattern)
	}
	if len(bursts) > 0 {
		return fmt.Errorf("key-burst has the pattern %.64q; %w", slices.Min(slices.Collect(maps.Keys(bursts))), ErrNoSuchRate)
	}
	return nil
}
