package cluster

import (
	"flag"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/engine/cluster/feed"
)

var freezeMail = flag.Bool("freeze-mail", false, "record today's fields of messages as released")

// Balancers of different versions exchange these types as JSON, so a renamed field would be dropped
// without an error. Many belong to other packages.
func TestMail_FieldsOfTheLastRelease_KeepTheirNamesAndKinds(t *testing.T) {
	var today []string
	for name, v := range map[string]any{"message": message{}, "question": feed.Question{}, "batch": feed.Batch{}, "workers": scheduledWorkers{}} {
		today = append(today, jsonFields(name, reflect.TypeOf(v))...)
	}
	slices.Sort(today)
	const file = "testdata/released-mail.txt"
	if *freezeMail {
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

// jsonFields returns the paths of the values in the JSON of a type, each with its kind.
func jsonFields(path string, of reflect.Type) (all []string) {
	switch k := of.Kind(); {
	case of == reflect.TypeFor[time.Time]():
		return []string{path + " time"}
	case k == reflect.Pointer:
		return jsonFields(path, of.Elem())
	case k == reflect.Slice || k == reflect.Array || k == reflect.Map:
		return jsonFields(path+"[]", of.Elem())
	case k != reflect.Struct:
		return []string{path + " " + k.String()}
	}
	for f := range of.Fields() {
		switch name, _, _ := strings.Cut(f.Tag.Get("json"), ","); {
		case name == "-" || !f.IsExported() && !f.Anonymous:
		case name != "":
			all = append(all, jsonFields(path+"."+name, f.Type)...)
		case f.Anonymous:
			all = append(all, jsonFields(path, f.Type)...)
		default:
			all = append(all, jsonFields(path+"."+f.Name, f.Type)...)
		}
	}
	return all
}
