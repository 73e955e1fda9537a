package main

import (
	"context"
	"encoding/json"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// switchVariable is the variable of the environment that names the fault which is switched on.
const switchVariable = "REPARTO_PLANTED"

// A source is a file with the changes of all faults. They refer to its original lines.
type source struct {
	lines     []string
	removedBy map[int]string   // the name of the fault, by the index of the line
	added     map[int][]string // before the line with this index
}

// plant returns the content of each file that the faults change or need, by its path below root.
func plant(root string, faults []*fault) (map[string]string, error) {
	sources := map[string]*source{}
	for _, f := range faults {
		for _, h := range f.hunks {
			if sources[h.file] == nil {
				text, err := os.ReadFile(filepath.Join(root, h.file))
				if err != nil {
					return nil, fmt.Errorf("%s: %w", f.name, err)
				}
				sources[h.file] = &source{strings.Split(string(text), "\n"), map[int]string{}, map[int][]string{}}
			}
			if err := sources[h.file].apply(f.name, h); err != nil {
				return nil, fmt.Errorf("%s: %s: %w", f.name, h.file, err)
			}
		}
	}
	files := map[string]string{}
	for path, s := range sources {
		files[path] = s.String()
		parsed, err := parser.ParseFile(token.NewFileSet(), path, files[path], parser.SkipObjectResolution)
		if err != nil {
			return nil, fmt.Errorf("with its faults: %w", err)
		}
		files[filepath.Join(filepath.Dir(path), "planted.go")] = fmt.Sprintf(
			"package %s\n\nimport \"os\"\n\nvar plantedFault = os.Getenv(%q)\n", parsed.Name, switchVariable)
	}
	return files, nil
}

func (s *source) apply(name string, h *hunk) error {
	at, err := s.find(h)
	if err != nil {
		return err
	}
	for _, line := range h.lines {
		switch line[0] {
		case '+':
			s.added[at] = append(s.added[at], strings.ReplaceAll(line[1:], switchWord, fmt.Sprintf("(plantedFault == %q)", name)))
			continue
		case '-':
			if other := s.removedBy[at]; other != "" {
				return fmt.Errorf("line %d is replaced by %s too: add lines before or after it instead", at+1, other)
			}
			s.removedBy[at] = name
		}
		at++
	}
	return nil
}

// find returns the index of the first old line of a hunk.
func (s *source) find(h *hunk) (int, error) {
	var old []string
	for _, line := range h.lines {
		if line[0] != '+' {
			old = append(old, line[1:])
		}
	}
	same := func(a, b string) bool { return strings.TrimSpace(a) == strings.TrimSpace(b) }
	var places []int
	for i := 0; i+len(old) <= len(s.lines); i++ {
		if slices.EqualFunc(s.lines[i:i+len(old)], old, same) {
			places = append(places, i)
		}
	}
	if len(places) != 1 {
		return 0, fmt.Errorf("%d places have the old lines of a hunk: rewrite it for today's code, so that one has", len(places))
	}
	return places[0], nil
}

func (s *source) String() string {
	var lines []string
	for i := range len(s.lines) + 1 {
		lines = append(lines, s.added[i]...)
		if i < len(s.lines) && s.removedBy[i] == "" {
			lines = append(lines, s.lines[i])
		}
	}
	return strings.Join(lines, "\n")
}

// exactOverlay returns the replacements with which seeds repeat exactly, or none for an unknown Go.
func exactOverlay(ctx context.Context) (map[string]string, error) {
	tool := exec.CommandContext(ctx, "internal/lab/run", "exact")
	tool.Stderr = os.Stderr
	path, err := tool.Output()
	if err != nil { // the tool has printed the reason
		return map[string]string{}, ctx.Err()
	}
	encoded, err := os.ReadFile(strings.TrimSpace(string(path)))
	if err != nil {
		return nil, err
	}
	var overlay struct{ Replace map[string]string }
	err = json.Unmarshal(encoded, &overlay)
	return overlay.Replace, err
}

// writeOverlay writes files into dir, and returns the argument for go's flag -overlay.
func writeOverlay(ctx context.Context, dir string, files map[string]string) (string, error) {
	replace, err := exactOverlay(ctx)
	if err != nil {
		return "", err
	}
	for path, content := range files {
		replace[path] = filepath.Join(dir, fmt.Sprintf("%d.go", len(replace)))
		if err := os.WriteFile(replace[path], []byte(content), 0o600); err != nil {
			return "", err
		}
	}
	encoded, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, encoded, 0o600)
}
