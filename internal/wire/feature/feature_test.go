package feature

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestNames_EachFeature_IsParsedAndInTheContract(t *testing.T) {
	contract, err := os.ReadFile("../../../proto/reparto/v1/admin.proto")
	if err != nil {
		t.Fatal(err)
	}
	for s := Set(1); s < end; s <<= 1 {
		names := s.Names()
		if len(names) != 1 || Parse(append(names, "of-a-later-version")) != s {
			t.Fatalf("feature %b has the names %q", s, names)
		}
		if !strings.Contains(string(contract), "//   "+names[0]+" ") {
			t.Errorf("GetServerInfoResponse.features does not describe %s", names[0])
		}
	}
}

func TestUnannounced_IsWhatTheReleaseHas(t *testing.T) {
	if got := Unannounced.Names(); !slices.Equal(got, []string{"blobs", "callbacks", "cluster-counts", "keys", "linger", "task-filters"}) {
		t.Fatal(got)
	}
}
