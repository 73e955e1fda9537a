package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestCheckLocal_DirectoryWithWheels_AcceptsOnlyNPM(t *testing.T) {
	r := release{out: directoryWith(t, fstest.MapFS{"reparto-1.2.3-py3-none-any.whl": {}})}
	if err := r.checkLocal("npm"); err != nil {
		t.Error(err)
	}
	for manager, want := range map[string]string{"pip": "already has packages for pip", "gem": "want pip or npm"} {
		if err := r.checkLocal(manager); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", manager, err, want)
		}
	}
}
