package httpport

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"reparto/internal/wire/forward"
)

func TestOpenAPI_Paths_AreTheRoutes(t *testing.T) {
	var file struct {
		Paths map[string]map[string]any
	}
	if err := yaml.Unmarshal(description, &file); err != nil {
		t.Fatal(err)
	}
	var described []string
	for path, methods := range file.Paths {
		for method := range methods {
			if method != "parameters" && method != "description" {
				described = append(described, strings.ToUpper(method)+" "+strings.NewReplacer("{name}/{path}", "{name}/{path...}", "{function}", "{function...}", "{name}", "{name...}").Replace(path))
			}
		}
	}
	slices.Sort(described)
	routes := slices.Collect(maps.Keys((&Border{}).plain()))
	for _, method := range forward.Methods {
		routes = append(routes, method+" "+forwardRoute)
	}
	if slices.Sort(routes); !slices.Equal(routes, described) {
		t.Errorf("the routes are\n%s\nand the description has\n%s", strings.Join(routes, "\n"), strings.Join(described, "\n"))
	}
}

func TestOpenAPI_Parameters_AreThoseOfTheRoutes(t *testing.T) {
	for pattern, route := range (&Border{}).plain() {
		for _, name := range route.headers {
			if !strings.Contains(string(description), headerPrefix+name+map[bool]string{false: ", in: header"}[strings.HasSuffix(name, anyName)]) {
				t.Errorf("%s: the header %s is not described", pattern, name)
			}
		}
		for _, name := range route.query {
			if !strings.Contains(string(description), "name: "+name+", in: query") {
				t.Errorf("%s: the parameter %s is not described", pattern, name)
			}
		}
	}
}
