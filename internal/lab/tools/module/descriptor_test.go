package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"
)

func TestFile_GeneratedCode_HasAValidDescriptorWithTheNewPath(t *testing.T) {
	mod, err := os.ReadFile("../../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile("../../../../gen/reparto/link/v1/link.pb.go")
	if err != nil {
		t.Fatal(err)
	}
	old, path := modfile.ModulePath(mod), "example.com/"+strings.Repeat("long", 40) // its length takes two bytes
	after, err := newRenamer(old, path).file("link.pb.go", before)
	if err != nil {
		t.Fatal(err)
	}
	file, err := parseDescriptor(rawDescriptor.FindSubmatch(after)[1])
	if got := file.GetOptions().GetGoPackage(); err != nil || got != path+"/gen/reparto/link/v1;linkv1" {
		t.Errorf("go_package is %q, %v", got, err)
	}
	if back, err := newRenamer(path, old).file("link.pb.go", after); err != nil || !bytes.Equal(back, before) {
		t.Errorf("with the old path again, the file differs from the generated one; error %v", err)
	}
}
