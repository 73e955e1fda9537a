package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestExposedTypes_OfARootPackage_AreThoseThatProgramsReach(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod": {Data: []byte("module shop\ngo 1.26\n")},
		"shop.go": {Data: []byte(`package shop
			import "shop/internal/in"
			type Options = in.Aliased
			type Shop struct{ private in.Private }
			func (*Shop) All() (map[string][]*in.Result, error) { return nil, nil }`)},
		"internal/in/in.go": {Data: []byte(`package in
			type Aliased struct{ Next *Aliased; Hook func(Nested) }
			type (Nested int; Private int; Result int; Unused int)`)},
	})
	if err != nil {
		t.Fatal(err)
	}
	lines, err := exposedTypes(t.Context(), dir, []string{"shop"})
	const want = "shop/internal/in Aliased, shop/internal/in Nested, shop/internal/in Result"
	if got := strings.Join(lines, ", "); got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
