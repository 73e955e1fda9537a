package main

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"maps"
	"os"
	"slices"
	"strings"
)

// result is how a test has ended. One that was skipped or cut off has not passed.
type result struct {
	passed bool
	output string
}

// results has the tests by their names: the package, module or file, a space, and the name within it.
type results map[string]result

func (all results) passed() (n int) {
	for _, r := range all {
		if r.passed {
			n++
		}
	}
	return n
}

// add records a result. Of several with one name, a failure counts.
func (all results) add(name string, r result) {
	name = strings.Join(strings.Fields(name), " ")
	if earlier, ok := all[name]; !ok || earlier.passed {
		all[name] = r
	}
}

func (all results) read(path string) error {
	report, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if !strings.HasSuffix(path, ".xml") {
		return all.addEvents(report)
	}
	var top suite
	if err := xml.Unmarshal(report, &top); err != nil {
		return err
	}
	all.addSuite(top)
	return nil
}

// suite is an element of JUnit's format.
type suite struct {
	Suites []suite `xml:"testsuite"`
	Cases  []struct {
		Class    string   `xml:"classname,attr"`
		Name     string   `xml:"name,attr"`
		Failures []remark `xml:"failure"`
		Errors   []remark `xml:"error"`
		Skips    []remark `xml:"skipped"`
	} `xml:"testcase"`
}

type remark struct {
	Message string `xml:"message,attr"`
}

func (all results) addSuite(s suite) {
	for _, inner := range s.Suites {
		all.addSuite(inner)
	}
	for _, c := range s.Cases {
		r := result{passed: true}
		if remarks := slices.Concat(c.Failures, c.Errors, c.Skips); len(remarks) > 0 {
			r = result{output: remarks[0].Message}
		}
		all.add(c.Class+" "+c.Name, r)
	}
}

// event is a line of "go test -json".
type event struct{ Action, Package, Test, Output string }

// addEvents adds the tests of a Go report. The failure of a package or a test counts only if nothing in it has failed.
func (all results) addEvents(report []byte) error {
	tests := results{}
	for events := json.NewDecoder(bytes.NewReader(report)); events.More(); {
		var e event
		if err := events.Decode(&e); err != nil {
			return err
		}
		name := e.Package[strings.LastIndex(e.Package, "/")+1:] + " " + e.Test
		tests[name] = result{passed: tests[name].passed || e.Action == "pass", output: tests[name].output + e.Output}
	}
	names := slices.Collect(maps.Keys(tests))
	hasFailure := func(prefix string) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			return name != prefix && strings.HasPrefix(name, prefix) && !tests[name].passed
		})
	}
	for name, r := range tests {
		if isPackage := strings.HasSuffix(name, " "); isPackage && (r.passed || hasFailure(name)) {
			continue
		}
		if r.passed || !hasFailure(name+"/") {
			all.add(name, r)
		}
	}
	return nil
}
