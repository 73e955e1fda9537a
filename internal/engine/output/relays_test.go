package output

import "testing"

func TestRelays_ShareIsFull_DropsTheStalledCallAndNotTheOldest(t *testing.T) {
	all := NewRelays(limitedAccount())
	moving, stalled, young := all.Open("a"), all.Open("a"), all.Open("a")
	const bytes = testLimit / relayShare * 2 / 5 // two fit
	for _, step := range []struct {
		backlog *RelayBacklog
		bytes   int
	}{{moving, bytes}, {stalled, bytes}, {moving, bytes - 1}, {young, bytes}} {
		if err := step.backlog.Resize(step.bytes); err != nil {
			t.Fatal(err)
		}
	}
	for name, b := range map[string]*RelayBacklog{"moving": moving, "stalled": stalled, "young": young} {
		isDropped := false
		select {
		case <-b.Dropped():
			isDropped = true
		default:
		}
		if isDropped != (b == stalled) {
			t.Errorf("the %s call is dropped: %v", name, isDropped)
		}
	}
}
