// Package mailtest guards the JSON that balancers of different versions exchange. JSON matches
// fields by name, so a renamed field would be dropped without an error.
package mailtest

import (
	"flag"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

var freeze = flag.Bool("freeze-mail", false, "record today's fields of messages as released")

// WantReleasedFields fails the test if the messages lack a field that testdata/released-mail.txt
// lists, or give it another kind. With -freeze-mail it writes that file first. A message with
// several forms is a []any.
func WantReleasedFields(t *testing.T, messages map[string]any) {
	t.Helper()
	var today []string
	for name, v := range messages {
		forms, several := v.([]any)
		if !several {
			forms = []any{v}
		}
		for _, form := range forms {
			today = append(today, paths(name, reflect.TypeOf(form))...)
		}
	}
	slices.Sort(today)
	const file = "testdata/released-mail.txt"
	if *freeze {
		if err := os.WriteFile(file, []byte(strings.Join(slices.Compact(today), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	released, err := os.ReadFile(file)
	if err != nil || len(released) == 0 {
		t.Fatal("no released fields:", err)
	}
	for line := range strings.Lines(string(released)) {
		if line = strings.TrimSpace(line); !slices.Contains(today, line) {
			t.Errorf("a released balancer sends and expects %q: keep its name in a json tag", line)
		}
	}
}

// paths returns the paths of the values in the JSON of a type, each with its kind.
func paths(path string, of reflect.Type) (all []string) {
	switch k := of.Kind(); {
	case of == reflect.TypeFor[time.Time]():
		return []string{path + " time"}
	case k == reflect.Pointer:
		return paths(path, of.Elem())
	case k == reflect.Slice || k == reflect.Array || k == reflect.Map:
		return paths(path+"[]", of.Elem())
	case k != reflect.Struct:
		return []string{path + " " + k.String()}
	}
	for f := range of.Fields() {
		switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
		case name == "-" || !f.IsExported() && !f.Anonymous:
		case name != "":
			all = append(all, paths(path+"."+name, f.Type)...)
		case f.Anonymous:
			all = append(all, paths(path, f.Type)...)
		default:
			all = append(all, paths(path+"."+f.Name, f.Type)...)
		}
	}
	return all
}
