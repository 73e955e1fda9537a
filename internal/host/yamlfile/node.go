package yamlfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"reparto/internal/text/parse"
)

// Node is a value in a YAML file, with its place for errors. Its methods reject a value of another kind.
type Node struct {
	*yaml.Node
	File string
	path string // "principals[0].tokens[1]"; empty at the top
}

// Errorf returns an error whose subject is the node: Errorf("is empty") reads "c.yaml:3: tokens[1] is empty".
func (n Node) Errorf(format string, args ...any) error {
	return fmt.Errorf("%s %w", n.place(), fmt.Errorf(format, args...))
}

// Wrap puts the node's place before an error that has its own subject.
func (n Node) Wrap(err error) error { return fmt.Errorf("%s: %w", n.place(), err) }

func (n Node) place() string {
	return fmt.Sprintf("%s:%d: %s", n.File, n.Line, cmp.Or(n.path, "the file"))
}

// IsMapping reports whether the node has keys and values.
func (n Node) IsMapping() bool { return n.Kind == yaml.MappingNode }

// IsList reports whether the node is a list.
func (n Node) IsList() bool { return n.Kind == yaml.SequenceNode }

// IsNull reports whether the value is missing, as after "key:".
func (n Node) IsNull() bool { return n.ShortTag() == "!!null" }

// what describes the kind of a value, for error messages.
func (n Node) what() string {
	switch {
	case n.IsMapping():
		return "fields"
	case n.IsList():
		return "a list"
	}
	switch n.ShortTag() {
	case "!!null":
		return "nothing"
	case "!!str":
		return "text"
	}
	return fmt.Sprintf("%.40s", strings.TrimPrefix(n.ShortTag(), "!!"))
}

// Pair is an entry of a mapping. Errors of Key and of Value have the same path, but each has its own line.
type Pair struct{ Key, Value Node }

// Pairs returns the entries of a mapping, in the order of the file. A repeated key is an error.
func (n Node) Pairs() ([]Pair, error) {
	if !n.IsMapping() {
		return nil, n.Errorf("is %s; want lines of KEY: VALUE, or {} for none", n.what())
	}
	var all []Pair
	lines := map[string]int{}
	for key, value := range pairs(n.Node) {
		if key.Kind != yaml.ScalarNode {
			return nil, n.at(key).Errorf("has a key that is %s; want text", n.at(key).what())
		}
		path := fmt.Sprintf("%.128s", key.Value)
		if n.path != "" {
			path = n.path + "." + path
		}
		p := Pair{Node{key, n.File, path}, Node{value, n.File, path}}
		if first, twice := lines[key.Value]; twice {
			return nil, p.Key.repeated(first)
		}
		lines[key.Value] = key.Line
		all = append(all, p)
	}
	return all, nil
}

// at returns a part of n whose errors have the path of n.
func (n Node) at(part *yaml.Node) Node { return Node{part, n.File, n.path} }

func (n Node) repeated(firstLine int) error {
	return n.Errorf("is there twice, first at line %d", firstLine)
}

// Fields returns the values of a mapping by their known names. In the file, a hyphen and an underscore are the same.
// An unknown or repeated name is an error.
func (n Node) Fields(known ...string) (map[string]Node, error) {
	if !n.IsMapping() {
		return nil, n.Errorf("is %s; want the fields %s", n.what(), strings.Join(known, ", "))
	}
	all, err := n.Pairs()
	if err != nil {
		return nil, err
	}
	hyphenated := func(name string) string { return strings.ReplaceAll(name, "_", "-") }
	found, lines := map[string]Node{}, map[string]int{}
	for _, p := range all {
		given := p.Key.Value
		i := slices.IndexFunc(known, func(name string) bool { return hyphenated(name) == hyphenated(given) })
		if i < 0 {
			return nil, n.at(p.Key.Node).Errorf("has an unknown field %.40q; known are %s%s",
				given, strings.Join(known, ", "), parse.Suggestion(given, known))
		}
		if first, twice := lines[known[i]]; twice {
			return nil, p.Key.repeated(first)
		}
		found[known[i]], lines[known[i]] = p.Value, p.Key.Line
	}
	return found, nil
}

// List returns the values of a list.
func (n Node) List() ([]Node, error) {
	if !n.IsList() {
		return nil, n.Errorf("is %s; want a list, such as [a, b]", n.what())
	}
	values := make([]Node, len(n.Content))
	for i, v := range n.Content {
		values[i] = Node{v, n.File, fmt.Sprintf("%s[%d]", n.path, i)}
	}
	return values, nil
}

// Scalar returns a single value as it is written, or its bytes if it is !!binary. It may be empty, but not missing.
func (n Node) Scalar() (text string, err error) {
	if n.IsNull() {
		return "", n.Errorf("has no value; give one, or '' for an empty text")
	}
	if n.Kind != yaml.ScalarNode || n.Decode(&text) != nil {
		return "", n.Errorf("is %s; want one value, and put text in quotes", n.what())
	}
	return text, nil
}

// Text is Scalar for a name: it also rejects an empty value, !!binary and unknown tags.
func (n Node) Text() (string, error) {
	if n.Kind == yaml.ScalarNode {
		switch n.ShortTag() {
		case "!!str", "!!int", "!!float", "!!bool", "!!timestamp":
			if n.Value != "" {
				return n.Value, nil
			}
			return "", n.Errorf("is empty")
		}
	}
	return "", n.Errorf("is %s; want text", n.what())
}

// Bool returns a value that parse.Bool accepts.
func (n Node) Bool() (bool, error) {
	b, err := parse.Bool(n.Value)
	if err != nil {
		return false, n.Errorf("is %s; want true or false", n.what())
	}
	return b, nil
}

// Count returns a whole number from 0 to most.
func (n Node) Count(most int64) (int64, error) {
	i, err := parse.Int(n.Value, 64)
	if err != nil || i < 0 || i > most {
		return 0, n.Errorf("is %s; want a whole number from 0 to %d", n.shown(), most)
	}
	return i, nil
}

// Size returns a number of bytes from 0 to most.
func (n Node) Size(most int64) (int64, error) {
	i, err := parse.Size(n.Value)
	if err != nil {
		return 0, n.Errorf("is %s; %w", n.shown(), err)
	}
	if i < 0 || i > most {
		return 0, n.Errorf("is %s; want a whole number from 0 to %d", n.shown(), most)
	}
	return i, nil
}

// Rate returns a number per second from 0 to most.
func (n Node) Rate(most float64) (float64, error) {
	f, err := parse.PerSecond(n.Value)
	if err != nil || f < 0 || f > most {
		return 0, n.Errorf("is %s; want a number from 0 to %.0f, or a rate such as 50/min", n.shown(), most)
	}
	return f, nil
}

// Time returns a value that parse.Time accepts.
func (n Node) Time() (time.Time, error) {
	t, err := parse.Time(n.Value)
	if err != nil {
		return t, n.Errorf("is %s; %w", n.shown(), err)
	}
	return t, nil
}

// shown returns the start of a value that is not secret, for error messages.
func (n Node) shown() string {
	if n.Kind == yaml.ScalarNode && n.Value != "" {
		return fmt.Sprintf("%.40q", n.Value)
	}
	return n.what()
}
