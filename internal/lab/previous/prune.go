package main

import (
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
)

var (
	compilerError = regexp.MustCompile(`(\S+_test\.go):(\d+):\d+: .*`)
	testName      = regexp.MustCompile(`^(Test|Example|Fuzz)`)
)

// prune changes the test files of packages until they compile, so that an internal name that has gone costs only the
// tests that depend on it. It reports these as failed.
func prune(ctx context.Context, packages []string, report io.Writer) error {
	args := append([]string{"list", "-export", "-test", "-gcflags=-e"}, packages...)
	for {
		output, failure := exec.CommandContext(ctx, "go", args...).CombinedOutput()
		if failure == nil {
			return nil
		}
		changed := false
		for _, match := range compilerError.FindAllStringSubmatch(string(output), -1) {
			line, _ := strconv.Atoi(match[2]) // the pattern takes only digits
			removed, err := removeAt(match[1], line)
			if err != nil {
				return err
			}
			changed = changed || removed != nil
			f, isFunction := removed.(*ast.FuncDecl)
			if !isFunction || !testName.MatchString(f.Name.Name) {
				fmt.Fprintln(os.Stderr, match[0])
				continue
			}
			failed := event{Action: "fail", Package: filepath.Dir(match[1]), Test: f.Name.Name, Output: match[0]}
			if err := json.NewEncoder(report).Encode(failed); err != nil {
				return err
			}
		}
		if !changed {
			return fmt.Errorf("compile the tests: %w\n%s", failure, output)
		}
	}
}

// removeAt overwrites the import or the declaration at a line with spaces, so that all other lines keep their numbers.
// It returns what it has removed, which may be nil.
func removeAt(path string, line int) (removed ast.Node, _ error) {
	source, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, part := range partsOf(file) {
		from, to := positions.Position(part.Pos()), positions.Position(part.End())
		if line < from.Line || line > to.Line {
			continue
		}
		removed = part
		for i := from.Offset; i < to.Offset; i++ {
			if source[i] != '\n' {
				source[i] = ' '
			}
		}
	}
	return removed, os.WriteFile(path, source, 0o600)
}

// partsOf returns what can be removed from a file by itself. Constants stay in their groups, because of iota.
func partsOf(file *ast.File) (parts []ast.Node) {
	for _, declaration := range file.Decls {
		group, ok := declaration.(*ast.GenDecl)
		if !ok || !group.Lparen.IsValid() || group.Tok == token.CONST {
			parts = append(parts, declaration)
			continue
		}
		for _, spec := range group.Specs {
			parts = append(parts, spec)
		}
	}
	return parts
}
