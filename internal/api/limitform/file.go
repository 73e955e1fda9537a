package limitform

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"reparto/internal/core/task"
	"reparto/internal/host/yamlfile"
)

// ParseFile returns the valid limits in a YAML file, by function:
//
//	functions:
//	  sum:
//	    key-rate: 50/s
//	    key-weight: {"paid-*": 5}
//
// An empty file is an error, because it may be about to be written. Errors begin with path. shared says that
// balancers can share the store.
func ParseFile(path string, text []byte, shared bool) (map[string]task.FunctionLimits, error) {
	top, err := yamlfile.Parse(path, text)
	if errors.Is(err, yamlfile.ErrEmpty) {
		return nil, fmt.Errorf("%w; write functions: {} for none", err)
	} else if err != nil {
		return nil, err
	}
	fields, err := top.Fields("functions")
	if err != nil {
		return nil, err
	}
	if len(fields) == 0 {
		return nil, top.Errorf("has no field functions; write functions: {} for none")
	}
	entries, err := fields["functions"].Pairs()
	if err != nil {
		return nil, err
	}
	all := map[string]task.FunctionLimits{}
	for _, entry := range entries {
		name := entry.Key.Value
		l, err := parseEntry(entry.Value, shared)
		if err != nil {
			return nil, err
		}
		if err := Check(name, &l); err != nil {
			return nil, entry.Value.Wrap(err)
		}
		all[name] = l
	}
	return all, nil
}

// parseEntry returns the limits of one function.
func parseEntry(entry yamlfile.Node, shared bool) (l task.FunctionLimits, err error) {
	if entry.IsNull() {
		return l, nil
	}
	var names []string
	for _, f := range Fields {
		if f.Under == "" {
			names = append(names, f.Name)
		}
	}
	values, err := entry.Fields(names...)
	if err != nil {
		return l, err
	}
	_, hasScope := values["scope"]
	for _, f := range Fields {
		value, given := values[f.Key()]
		if !given || !f.Lines && value.IsMapping() && takesPatterns(f.Name) {
			continue // the field with the patterns follows
		}
		delete(values, f.Key())
		text, err := textOf(&f, value)
		if err != nil {
			return l, err
		}
		if err := f.Set(&l, text); err != nil {
			entry.Node = value.Node // the line of the value; the error names the field itself
			return l, entry.Wrap(err)
		}
	}
	if err = l.Check(); err == nil && hasScope {
		err = CheckGivenScope(&l)
	} else if err == nil && shared {
		err = CheckMissingScope(&l)
	}
	if err != nil {
		return l, entry.Wrap(err)
	}
	return l, nil
}

// textOf returns a value in the form that Field.Set reads.
func textOf(f *Field, value yamlfile.Node) (string, error) {
	if !f.Lines {
		text, err := value.Scalar()
		if value.IsNull() || err == nil && text == "" {
			return "", value.Errorf("has no value; give one, or leave the key out")
		}
		return text, err
	}
	if value.IsNull() {
		return "", nil
	}
	pairs, err := value.Pairs()
	if err != nil {
		return "", err
	}
	slices.SortFunc(pairs, func(a, b yamlfile.Pair) int { return strings.Compare(a.Key.Value, b.Key.Value) })
	var lines []string
	for _, p := range pairs {
		pattern := p.Key.Value
		text, _ := p.Value.Scalar() // Field.Set refuses an empty one
		if strings.ContainsAny(pattern+text, "\r\n") {
			return "", value.Errorf("has a line break in the entry %.64q", pattern)
		}
		lines = append(lines, patternLine(pattern, text))
	}
	return strings.Join(lines, "\n"), nil
}
