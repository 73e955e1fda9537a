package names

import (
	"strings"
	"testing"
)

func TestID_Generated_IsValid(t *testing.T) {
	for _, host := range []string{"", "büro 7", "日本", strings.Repeat("h", 300), "build-7.example.org"} {
		id := idFor(host)
		if err := Check("id", id, WorkerIDSpecials); err != nil {
			t.Error(err)
		}
	}
}
