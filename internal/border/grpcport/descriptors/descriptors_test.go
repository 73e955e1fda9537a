package descriptors

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	_ "google.golang.org/grpc/health/grpc_health_v1" // one of the balancer's files
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// setOf returns a set of one file with a service S. Sets can be concatenated.
func setOf(path, pkg string, imports ...string) []byte {
	encoded, _ := proto.Marshal(&descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{{
		Name: &path, Package: &pkg, Dependency: imports, Service: []*descriptorpb.ServiceDescriptorProto{{Name: new("S")}},
	}}})
	return encoded
}

// tangle returns n files that import each other in a cycle, on exponentially many paths.
func tangle(n int) (set []byte) {
	for i := range n {
		set = append(set, setOf(fmt.Sprint(i), fmt.Sprint("p", i), fmt.Sprint((i+1)%n), fmt.Sprint((i+2)%n), "missing")...)
	}
	return set
}

func add(t *testing.T, r *Registry, encoded []byte, functions ...string) (remove func()) {
	t.Helper()
	s, err := Parse(encoded)
	if err != nil {
		t.Fatal(err)
	}
	remove, _ = r.Add(s, functions)
	return remove
}

func all(string) bool { return true }

func TestParse_Limits(t *testing.T) {
	r, padding := NewRegistry(2*maxBytes), strings.Repeat("x", maxBytes-19)
	add(t, r, setOf("a", "a", padding))
	add(t, r, tangle(maxFiles), "/p0.S/M")
	if n := len(r.View(all).Symbol("p0.S.M")); n != maxFiles {
		t.Errorf("got %d files, want each once", n)
	}
	for i, bad := range [][]byte{
		setOf("a", "a", padding+"x"), tangle(maxFiles + 1), setOf("", "a"), setOf("a", padding[:maxSymbol+1]), slices.Repeat(setOf("a", "a"), 2),
		tangle(1)[:9], slices.Repeat([]byte{0x0b}, maxBytes), // nested groups
	} {
		if _, err := Parse(bad); err == nil {
			t.Errorf("set %d is accepted", i)
		}
	}
}

func TestRegistry_EqualSets_CountOnceUntilTheLastIsRemoved(t *testing.T) {
	a, b := setOf("a", "a"), setOf("b", "b")
	r := NewRegistry(len(a))
	for _, remove := range []func(){add(t, r, a, "/a.S/M"), add(t, r, a, "/a.S/M")} {
		if add(t, r, b, "/b.S/M") != nil || r.View(all).File("a") == nil {
			t.Fatal("want a, and no room for b")
		}
		remove()
	}
	if add(t, r, b, "/b.S/M"); !slices.Equal(r.View(all).Services(), []string{"b.S"}) {
		t.Error(r.View(all).Services())
	}
}

func TestView_Files_AreThoseOfVisibleServices(t *testing.T) {
	const health = "grpc/health/v1/health.proto"
	r := NewRegistry(maxBytes)
	add(t, r, slices.Concat(setOf("a", "a", "common", health), setOf("common", "first"), setOf("secret", "secret"), setOf(health, "x")), "/a.S/M", "/secret.S/M")
	add(t, r, slices.Concat(setOf("b", "b", "common"), setOf("common", "second")), "/b.S/M")
	v := r.View(func(function string) bool { return function != "/secret.S/M" })
	if v.File("secret") != nil || v.Symbol("secret.S") != nil {
		t.Error("the file of a hidden service is shown")
	}
	for service, want := range map[string]string{"a.S": "first", "b.S": "second"} {
		if files := v.Symbol(service); len(files) != 2 || !strings.Contains(string(v.File("common")[0]), want) {
			t.Errorf("%s: %q, then %q", service, files, v.File("common"))
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(tangle(3), "p1.S")
	f.Fuzz(func(t *testing.T, encoded []byte, name string) {
		s, err := Parse(encoded)
		if err != nil {
			return
		}
		r := NewRegistry(maxBytes)
		remove, _ := r.Add(s, []string{"/" + name + "/M"})
		if n := len(slices.Concat(r.View(all).Symbol(name)...)); n > len(encoded) {
			t.Errorf("%d bytes became %d", len(encoded), n)
		}
		if remove(); len(r.sets)+len(r.services) != 0 || r.free != maxBytes {
			t.Error("the registry is not empty")
		}
	})
}

func TestRegistry_OfAnotherBalancer_IsShownButNotPassedOn(t *testing.T) {
	here, there := NewRegistry(maxBytes), NewRegistry(maxBytes)
	add(t, here, setOf("here", "a"), "/a.S/M")
	add(t, there, setOf("there", "a"), "/a.S/M")
	first := add(t, there, setOf("b", "b"), "/b.S/M")
	version := there.Version()
	second := add(t, there, setOf("b", "b"), "/b.S/M")
	if first(); there.Version() != version {
		t.Error("an equal worker changes the version")
	}
	forget := here.Learn(there.Own())
	if v := here.View(all); !slices.Equal(v.Services(), []string{"a.S", "b.S"}) || v.File("here") == nil || v.File("there") != nil {
		t.Errorf("services %v; want both, and a.S by this balancer's worker", v.Services())
	}
	if hidden := here.View(func(f string) bool { return f == "/a.S/M" }); hidden.Symbol("b.S") != nil {
		t.Error("a caller sees a service that it may not call")
	}
	if n := len(here.Own().GetWorkers()); n != 1 {
		t.Errorf("it passes on %d descriptions", n)
	}
	if second(); there.Version() == version {
		t.Error("the version stays after the last worker has left")
	}
	if forget(); here.View(all).Symbol("b.S") != nil {
		t.Error("it is not forgotten")
	}
}
