package flaky

import "testing"

var runs int

func TestFlaky(t *testing.T) {
	t.Run("part", func(t *testing.T) {
		runs++
		if runs == 2 {
			t.Error("the second run of this process")
		}
	})
}
