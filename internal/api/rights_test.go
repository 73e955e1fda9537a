package api

import (
	"maps"
	"slices"
	"testing"
)

func TestContract_EveryCall_DeclaresARight(t *testing.T) {
	unused := maps.Clone(rightNamed)
	for method, right := range declaredRights() {
		if rightNamed[right] == nil {
			t.Errorf("%s declares the right %q: give it the option (right), or (admin_right) in admin.proto, with one of %v",
				method, right, slices.Sorted(maps.Keys(rightNamed)))
		}
		delete(unused, right)
	}
	for right := range unused {
		t.Errorf("no call declares the right %q", right)
	}
}
