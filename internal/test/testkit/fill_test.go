package testkit

import (
	"strings"
	"testing"
	"time"
)

type Embedded struct{ Name string }

type filled struct {
	Embedded
	On    bool
	At    time.Time
	Wait  time.Duration
	Bytes []byte
	Pairs map[string]string
	Parts []struct{ Size, Left int }
	Inner *struct{ Share float64 }
}

func TestFill_EveryField_DiffersFromZero(t *testing.T) {
	var got, again filled
	Fill(t, &got, "Parts.Left")
	Fill(t, &again, "Parts.Left")
	if lines := Differences(got, again); len(lines) > 0 {
		t.Errorf("two runs differ: %q", lines)
	}
	var paths []string
	for _, line := range Differences(got, filled{Parts: make([]struct{ Size, Left int }, 2)}, "Wait") {
		paths = append(paths, strings.Fields(line)[0])
	}
	if got, want := strings.Join(paths, " "), "Name On At Bytes Pairs Parts.Size Parts.Size Inner"; got != want {
		t.Errorf("the fields %s differ, want %s", got, want)
	}
}
