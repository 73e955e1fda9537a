package auth

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"reparto/internal/host/yamlfile"
	"reparto/internal/text/parse"
)

// node is a value in a YAML file together with its path, for errors. Its methods reject
// unknown input.
type node struct {
	*yaml.Node
	file string
	path string // "principals[0].tokens[1]"
}

// rootOf parses a file, which must hold exactly one document.
func rootOf(file, text string) (node, error) {
	top, err := yamlfile.Parse([]byte(text))
	if errors.Is(err, yamlfile.ErrEmpty) {
		return node{}, fmt.Errorf("%s: is empty; give at least one principal", file)
	} else if err != nil {
		return node{}, fmt.Errorf("%s: %w", file, err)
	}
	return node{top, file, ""}, nil
}

func (n node) errorf(format string, args ...any) error {
	path := n.path
	if path == "" {
		path = "the file"
	}
	return fmt.Errorf("%s:%d: %s %w", n.file, n.Line, path, fmt.Errorf(format, args...))
}

func (n node) mapping() bool { return n.Kind == yaml.MappingNode }

// what describes the kind of a value, for error messages.
func (n node) what() string {
	switch n.Kind {
	case yaml.MappingNode:
		return "fields"
	case yaml.SequenceNode:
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

// fields returns the values of a mapping by name. Unknown and duplicate names are
// errors.
func (n node) fields(allowed ...string) (map[string]node, error) {
	if !n.mapping() {
		return nil, n.errorf("is %s; want the fields %s", n.what(), strings.Join(allowed, ", "))
	}
	found := map[string]node{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		field := node{n.Content[i+1], n.file, strings.TrimPrefix(n.path+"."+key.Value, ".")}
		if key.Kind != yaml.ScalarNode || !slices.Contains(allowed, key.Value) {
			n.Node = key // for its line number
			return nil, n.errorf("has an unknown field %.40q; known are %s%s", key.Value, strings.Join(allowed, ", "), parse.Suggestion(key.Value, allowed))
		}
		if first, twice := found[key.Value]; twice {
			field.Node = key
			return nil, field.errorf("is there twice, first at line %d", first.Line)
		}
		found[key.Value] = field
	}
	return found, nil
}

// list returns the values of a list.
func (n node) list() ([]node, error) {
	if n.Kind != yaml.SequenceNode {
		return nil, n.errorf("is %s; want a list, such as [a, b]", n.what())
	}
	values := make([]node, len(n.Content))
	for i, v := range n.Content {
		values[i] = node{v, n.file, fmt.Sprintf("%s[%d]", n.path, i)}
	}
	return values, nil
}

// text returns a scalar as it is written; numbers are accepted too.
func (n node) text() (string, error) {
	if n.Kind == yaml.ScalarNode {
		switch n.ShortTag() {
		case "!!str", "!!int", "!!float", "!!bool", "!!timestamp":
			if n.Value != "" {
				return n.Value, nil
			}
			return "", n.errorf("is empty")
		}
	}
	return "", n.errorf("is %s; want text", n.what())
}

func (n node) yes() (bool, error) {
	b, err := parse.Bool(n.Value)
	if err != nil {
		return false, n.errorf("is %s; want true or false", n.what())
	}
	return b, nil
}

// count returns a whole number from 0 to most.
func (n node) count(most int64) (int64, error) {
	i, err := parse.Int(n.Value, 64)
	if err != nil || i < 0 || i > most {
		return 0, n.errorf("is %s; want a whole number from 0 to %d", n.shown(), most)
	}
	return i, nil
}

// size returns a number of bytes from 0 to most.
func (n node) size(most int64) (int64, error) {
	i, err := parse.Size(n.Value)
	if err != nil {
		return 0, n.errorf("is %s; %w", n.shown(), err)
	}
	if i < 0 || i > most {
		return 0, n.errorf("is %s; want a whole number from 0 to %d", n.shown(), most)
	}
	return i, nil
}

// rate returns a number per second from 0 to most.
func (n node) rate(most float64) (float64, error) {
	f, err := parse.PerSecond(n.Value)
	if err != nil || f < 0 || f > most {
		return 0, n.errorf("is %s; want a number from 0 to %.0f, or a rate such as 50/min", n.shown(), most)
	}
	return f, nil
}

func (n node) time() (time.Time, error) {
	t, err := parse.Time(n.Value)
	if err != nil {
		return t, n.errorf("is %s; %w", n.shown(), err)
	}
	return t, nil
}

// shown returns the start of a value that is not secret, for error messages.
func (n node) shown() string {
	if n.Kind == yaml.ScalarNode && n.Value != "" {
		return fmt.Sprintf("%.40q", n.Value)
	}
	return n.what()
}
