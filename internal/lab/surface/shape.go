package main

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// shapeOf returns what programs can rely on in the output of a command. It knows responses as
// curl -i prints them, JSON, events, OpenAPI, metrics, --print-config and env.
func shapeOf(out string) (facts []string) {
	if strings.HasPrefix(out, "HTTP/") {
		var head string
		head, out, _ = strings.Cut(out, "\r\n\r\n")
		facts = shapeOfHead(head)
	}
	var whole any
	switch {
	case json.Unmarshal([]byte(out), &whole) == nil:
		return append(facts, shapeOfValue("", whole)...)
	case strings.Contains("\n"+out, "\nopenapi:") && yaml.Unmarshal([]byte(out), &whole) == nil:
		return append(facts, shapeOfAPI(whole)...)
	}
	for _, line := range strings.Split(out, "\n") {
		var value any
		if text := strings.TrimPrefix(line, "data: "); json.Unmarshal([]byte(text), &value) == nil {
			facts = append(facts, shapeOfValue("", value)...)
		} else if m := series.FindStringSubmatch(line); m != nil {
			for _, label := range labelName.FindAllStringSubmatch(m[2], -1) {
				facts = append(facts, m[1]+" has the label "+label[1])
			}
		} else if name := namedLine.FindString(line); name != "" {
			facts = append(facts, name)
		}
	}
	return facts
}

var (
	series    = regexp.MustCompile(`^((?:reparto|grpc)_\w+)\{(.*)\} `)
	labelName = regexp.MustCompile(`(\w+)="[^"]*"`)
	// namedLine matches a metric, a variable, the type of an event, and a key of --print-config.
	namedLine = regexp.MustCompile(`^(# TYPE (reparto|grpc)_\w+ \w+|REPARTO_\w+=|event: \w+|[a-z][a-z0-9-]*:)`)
)

// headings matches the first line of a table. Two or more spaces separate its columns.
var headings = regexp.MustCompile(`(?m)^[A-Z][A-Z0-9 -]*  [A-Z][A-Z0-9/s -]*$`)

// columnsOf returns the place of each column in the tables of an output. Scripts cut columns by their number.
func columnsOf(out string) (facts []string) {
	for _, line := range headings.FindAllString(out, -1) {
		for i, head := range regexp.MustCompile(`  +`).Split(line, -1) {
			facts = append(facts, fmt.Sprintf("column %d is %s", i+1, head))
		}
	}
	return facts
}

func shapeOfHead(head string) []string {
	lines := strings.Split(head, "\r\n")
	facts := []string{"status " + strings.Fields(lines[0])[1]}
	for _, line := range lines[1:] {
		switch name, value, _ := strings.Cut(strings.ToLower(line), ": "); name {
		case "date", "content-length", "transfer-encoding", "connection": // of the transport
		case "content-type":
			kind, _, _ := strings.Cut(value, ";")
			facts = append(facts, "content-type "+kind)
		default:
			facts = append(facts, "header "+name)
		}
	}
	return facts
}

// constants are the JSON fields whose values programs compare.
var constants = []string{".state", ".reason", ".code", ".kind", ".status"}

// shapeOfValue returns the paths in a JSON value, with their types.
func shapeOfValue(path string, value any) (facts []string) {
	switch v := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			facts = append(append(facts, path+"."+key), shapeOfValue(path+"."+key, v[key])...)
		}
	case []any:
		for _, item := range v {
			facts = append(facts, shapeOfValue(path+"[]", item)...)
		}
	default:
		if slices.Contains(constants, filepath.Ext(path)) {
			return []string{fmt.Sprintf("%s is %v", path, v)}
		}
		return []string{fmt.Sprintf("%s is a %T", path, v)}
	}
	return facts
}

// shapeOfAPI returns the routes, parameters, responses and fields in an OpenAPI document, wherever
// references put them.
func shapeOfAPI(document any) (facts []string) {
	var walk func(path string, node any, depth int)
	walk = func(path string, node any, depth int) {
		switch n := node.(type) {
		case map[string]any:
			if ref, is := n["$ref"].(string); is && depth < 20 { // a schema may refer to itself
				target := document
				for _, key := range strings.Split(ref, "/")[1:] {
					parent, _ := target.(map[string]any)
					target = parent[key]
				}
				walk(path, target, depth+1)
			} else if name, is := n["name"].(string); is {
				facts = append(facts, fmt.Sprintf("%s %s in %v", path, name, n["in"]))
			} else {
				for key, child := range n {
					if _, text := child.(string); !text {
						facts = append(facts, path+" "+key)
						walk(path+" "+key, child, depth+1)
					}
				}
			}
		case []any:
			for _, item := range n {
				walk(path, item, depth+1)
			}
		}
	}
	top, _ := document.(map[string]any)
	walk("route", top["paths"], 0)
	return facts
}

var metricName = regexp.MustCompile("(?m)^\\| `(reparto_\\w+)`[^|]*\\|")

// documentedMetrics returns the metrics in the tables of a version's documentation. That includes
// those which need a database or a broker; a test of each version checks that it exports them.
func documentedMetrics(source string) (facts []string, err error) {
	docs := os.DirFS(filepath.Join(source, "docs"))
	err = fs.WalkDir(docs, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".md" {
			return err
		}
		page, err := fs.ReadFile(docs, path)
		for _, row := range metricName.FindAll(page, -1) {
			for _, name := range regexp.MustCompile(`reparto_\w+`).FindAll(row, -1) {
				facts = append(facts, string(name)+" is a metric")
			}
		}
		return err
	})
	return facts, err
}
