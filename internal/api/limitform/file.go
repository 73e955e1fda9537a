package limitform

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"reparto/internal/core/task"
	"reparto/internal/host/yamlfile"
	"reparto/internal/text/parse"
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
	top, err := yamlfile.Parse(text)
	if err != nil && !errors.Is(err, yamlfile.ErrEmpty) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if err != nil || top.Kind != yaml.MappingNode || len(top.Content) != 2 || top.Content[0].Value != "functions" || top.Content[1].Kind != yaml.MappingNode {
		return nil, fmt.Errorf("%s: want only the key functions, with an entry for each function below it; write functions: {} for none", path)
	}
	entries, err := byKey(top.Content[1])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	all := map[string]task.FunctionLimits{}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		l, line, err := parseEntry(entries[name], shared)
		if err == nil {
			err = Check(name, &l)
		}
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %.128s: %w", path, line, name, err)
		}
		all[name] = l
	}
	return all, nil
}

// byKey returns the values of a mapping. A missing value counts as an empty mapping.
func byKey(n *yaml.Node) (map[string]*yaml.Node, error) {
	if n.Kind != yaml.MappingNode && n.ShortTag() != "!!null" {
		return nil, errors.New("want lines of KEY: VALUE")
	}
	values := map[string]*yaml.Node{}
	for key, value := range yamlfile.Pairs(n) {
		if values[key.Value] != nil {
			return nil, fmt.Errorf("line %d: the key %.64q is already defined", key.Line, key.Value)
		}
		values[key.Value] = value
	}
	return values, nil
}

// parseEntry returns the limits of one function, and the line that an error refers to.
func parseEntry(entry *yaml.Node, shared bool) (l task.FunctionLimits, line int, err error) {
	values, err := byKey(entry)
	if err != nil {
		return l, entry.Line, err
	}
	for _, key := range slices.Sorted(maps.Keys(values)) { // the API and the file of schedules have underscores
		if name := strings.ReplaceAll(key, "_", "-"); name != key {
			if _, twice := values[name]; twice {
				return l, values[key].Line, fmt.Errorf("%.64q is given twice", name)
			}
			values[name] = values[key]
			delete(values, key)
		}
	}
	var names []string
	_, hasScope := values["scope"]
	for _, f := range Fields {
		value, given := values[f.Key()]
		if f.Under == "" {
			names = append(names, f.Name)
		}
		if !given || !f.Lines && value.Kind == yaml.MappingNode && takesPatterns(f.Name) {
			continue // the field with the patterns follows
		}
		delete(values, f.Key())
		text, err := textOf(&f, value)
		if err == nil {
			err = f.Set(&l, text)
		}
		if err != nil {
			return l, value.Line, err
		}
	}
	if unknown := slices.Sorted(maps.Keys(values)); len(unknown) > 0 {
		return l, values[unknown[0]].Line, fmt.Errorf("there is no key %.64q; the keys are %s%s", unknown[0], strings.Join(names, ", "), parse.Suggestion(unknown[0], names))
	}
	if err = l.Check(); err == nil && hasScope {
		err = CheckGivenScope(&l)
	} else if err == nil && shared {
		err = CheckMissingScope(&l)
	}
	return l, entry.Line, err
}

// textOf returns a value in the form that Field.Set reads.
func textOf(f *Field, value *yaml.Node) (text string, err error) {
	if !f.Lines {
		if text, _ = yamlfile.Text(value); text == "" {
			return "", fmt.Errorf("%s wants one value", f.Name)
		}
		return text, nil
	}
	values, err := byKey(value)
	if err != nil {
		return "", fmt.Errorf("%s wants lines of PATTERN: VALUE below it, each pattern once", f.Key())
	}
	var lines []string
	for _, pattern := range slices.Sorted(maps.Keys(values)) {
		text, _ := yamlfile.Text(values[pattern]) // Field.Set refuses an empty one
		if strings.ContainsAny(pattern+text, "\r\n") {
			return "", fmt.Errorf("%s has a line break in the entry %.64q", f.Key(), pattern)
		}
		lines = append(lines, pattern+"="+text)
	}
	return strings.Join(lines, "\n"), nil
}
