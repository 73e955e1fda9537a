package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	reasonConstant = regexp.MustCompile(`(?m)^(\t// Deprecated: .*\n)?\t(\w+) +Reason = "(\w+)"`)
	// Go converts a literal to a reason.Reason silently, so the compiler does not find these.
	reasonLiteral = regexp.MustCompile(`(?:[rR]eason(?::| ==| !=)|codes\.\w+,|denied\(|Fail\() *"[A-Z_]{3,}"`)
	// The stores' suite plays workers, which have reasons of their own.
	notSent = regexp.MustCompile(`^(gen|internal/store/storetest)/`)
)

// TestReasons_InTheCode_AreThoseOfTheContract: the code names reasons by their constants, and
// each reason of the contract is in use, by its constant or as the name of a field.
func TestReasons_InTheCode_AreThoseOfTheContract(t *testing.T) {
	read := func(file string) string {
		text, err := os.ReadFile(filepath.Join("..", "..", "..", filepath.FromSlash(file)))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	used, use := map[string]bool{}, regexp.MustCompile(`\breason\.\w+|"[a-z][a-z0-9_.]*"`)
	for file := range sources(t) {
		if notSent.MatchString(file) {
			continue
		}
		var lines []string // that can match: the expressions are slow
		for line := range strings.Lines(read(file)) {
			if strings.Contains(line, `"`) || strings.Contains(line, "reason.") {
				lines = append(lines, line)
			}
		}
		code := strings.Join(lines, "")
		if literal := reasonLiteral.FindString(code); literal != "" {
			t.Errorf("%s has %s: use a constant of gen/reason, and add a new reason to reason.proto", file, literal)
		}
		for _, word := range use.FindAllString(code, -1) {
			used[strings.ReplaceAll(word, ".", "_")] = true
		}
	}
	// Only workers with child processes send some reasons, and Go has none.
	processes := read("sdk/python/reparto/_processes/process.py")
	for _, word := range regexp.MustCompile(`"[A-Z_]+"`).FindAllString(processes, -1) {
		used[strings.ToLower(word)] = true
	}
	constants := reasonConstant.FindAllStringSubmatch(read("gen/reason/reason.go"), -1)
	if len(constants) == 0 {
		t.Fatal("gen/reason has no constants")
	}
	for _, c := range constants {
		if retired, name, value := c[1] != "", c[2], c[3]; !retired && !used["reason_"+name] && !used[`"`+strings.ToLower(value)+`"`] {
			t.Errorf("reason.proto has %s, which no code sends: mark it as deprecated", value)
		}
	}
}
