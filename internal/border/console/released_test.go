package console

import (
	"slices"
	"testing"

	"reparto/internal/test/testkit/mailtest"
)

func TestMail_FieldsOfTheLastRelease_KeepTheirNamesAndKinds(t *testing.T) {
	mailtest.WantReleasedFields(t, map[string]any{"question": recentQuestion{}, "recent": recent{}})
}

// A question names its range by number, and the values of a point have no names.
func TestMail_RangesAndQuantities_KeepTheirNumbers(t *testing.T) {
	if got := []timeRange{lastTenMinutes, lastHour, lastDay}; !slices.Equal(got, []timeRange{0, 1, 2}) {
		t.Errorf("the ranges are %v: add new ones at the end", got)
	}
	got := []quantity{inRate, outRate, failureRate, queuedTasks, runningTasks, waitSeconds, runSeconds}
	if !slices.Equal(got, []quantity{0, 1, 2, 3, 4, 5, 6}) {
		t.Errorf("the quantities are %v: add new ones at the end", got)
	}
}
