package yamlfile

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// The limits of what aliases may add to a file. They admit 1,000 schedules that share the
// largest task, and 10,000 principals that share 100 patterns.
const (
	maxAddedValues = 1 << 20
	maxAddedBytes  = 128 << 20
)

// size is the size of a node with everything below it.
type size struct{ values, bytes int }

func (s *size) add(other size) { s.values, s.bytes = s.values+other.values, s.bytes+other.bytes }

// expansion replaces the aliases of one document. It visits each node once.
type expansion struct {
	anchors map[*yaml.Node]size // the nodes with an anchor that are resolved
	added   size
}

// resolve replaces the aliases and merge keys below n, and returns the size of the result.
func (e *expansion) resolve(n *yaml.Node) (size, error) {
	// A text such as "!urgent mail" would lose its first word, and no file of ours has tags of its own.
	if strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!") {
		return size{}, fmt.Errorf("line %d has a value that begins with %.40s: put it in quotes", n.Line, n.Tag)
	}
	total := size{1, len(n.Value)}
	for i, child := range n.Content {
		var s size
		var err error
		if child.Kind == yaml.AliasNode {
			s, err = e.alias(child)
			n.Content[i] = child.Alias
		} else {
			s, err = e.resolve(child)
		}
		if err != nil {
			return size{}, err
		}
		total.add(s)
	}
	if n.Anchor != "" {
		e.anchors[n] = total
	}
	if n.Kind == yaml.MappingNode {
		return total, e.merge(n)
	}
	return total, nil
}

// alias counts an alias, and returns the size of the node that it refers to.
func (e *expansion) alias(n *yaml.Node) (size, error) {
	s, resolved := e.anchors[n.Alias]
	if !resolved { // an anchor comes before its aliases, so n is inside that node
		return s, fmt.Errorf("line %d: the alias *%.40s is a part of the value that it refers to", n.Line, n.Value)
	}
	return s, e.count(n, s)
}

func (e *expansion) count(at *yaml.Node, s size) error {
	if e.added.add(s); e.added.values > maxAddedValues || e.added.bytes > maxAddedBytes {
		return fmt.Errorf("line %d: the aliases up to here stand for more than %d values or %d MiB; use fewer aliases, or smaller ones",
			at.Line, maxAddedValues, maxAddedBytes>>20)
	}
	return nil
}

// merge replaces "<<: *defaults" by the pairs of defaults whose keys the mapping lacks. Of
// several mappings, the first takes precedence.
func (e *expansion) merge(n *yaml.Node) error {
	var own, sources []*yaml.Node
	for key, value := range pairs(n) {
		switch merges := key.ShortTag() == "!!merge"; {
		case merges && value.Kind == yaml.MappingNode:
			sources = append(sources, value)
		case merges && value.Kind == yaml.SequenceNode && !slices.ContainsFunc(value.Content, notMapping):
			sources = append(sources, value.Content...)
		default:
			own = append(own, key, value)
		}
	}
	n.Content = own
	if len(sources) == 0 {
		return nil
	}
	given := map[string]bool{}
	for key := range pairs(n) {
		given[key.Value] = true
	}
	for _, source := range sources {
		if err := e.count(n, size{values: len(source.Content) / 2}); err != nil { // merges nest without aliases too
			return err
		}
		for key, value := range pairs(source) {
			if !given[key.Value] {
				given[key.Value], n.Content = true, append(n.Content, key, value)
			}
		}
	}
	return nil
}

func notMapping(n *yaml.Node) bool { return n.Kind != yaml.MappingNode }
