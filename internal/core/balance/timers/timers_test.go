package timers

import (
	"maps"
	"slices"
	"testing"
	"time"
)

var start = time.Unix(1_000_000, 0)

// The heap behaves like a map that is sorted at the end.
func FuzzTimers(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte{0, 5, 3, 3, 6, 9, 1, 0, 2, 1})
	f.Add(slices.Repeat([]byte{0, 200, 3, 7, 30, 7, 4, 90, 61, 2, 2, 0, 91, 5, 32, 0, 5, 0}, 40))
	f.Fuzz(func(t *testing.T, data []byte) {
		var h Heap
		wakes := map[uint32]time.Time{}
		for step := 0; len(data) >= 2; step, data = step+1, data[2:] {
			id, at := uint32(int(data[0]/3)+step/9), start.Add(time.Duration(data[1])*time.Second)
			if data[0]%3 < 2 {
				h.Set(id, at)
				wakes[id] = at
			} else {
				h.Remove(id)
				h.Remove(id)
				delete(wakes, id)
			}
			if step == 20 {
				h.MoveTo(New(200))
			}
			wantTimers(t, &h, wakes)
		}
		for _, want := range slices.SortedFunc(maps.Values(wakes), time.Time.Compare) {
			if _, early := h.Due(want.Add(-1)); early || h.Next().After(want) {
				t.Fatalf("the next timer is at %v, and is due early or late", want.Sub(start))
			}
			id, due := h.Due(want)
			if !due || !wakes[id].Equal(want) {
				t.Fatalf("no timer is due at %v", want.Sub(start))
			}
			h.Remove(id)
		}
		if places, _ := h.Size(); places != 0 || !h.Next().IsZero() {
			t.Fatalf("%d places are left", places)
		}
	})
}

func wantTimers(t *testing.T, h *Heap, wakes map[uint32]time.Time) {
	t.Helper()
	if err := h.Check(); err != nil || h.Len() != len(wakes) {
		t.Fatalf("%d timers, want %d; %v", h.Len(), len(wakes), err)
	}
	for id, want := range wakes {
		if got, set := h.Wake(id); !set || !got.Equal(want) {
			t.Fatalf("timer %d is at %v, want %v", id, got, want)
		}
	}
}

func TestCheck_DamagedHeap_IsNoticed(t *testing.T) {
	for name, damage := range map[string]func(*Heap){
		"a timer is sooner than its parent": func(h *Heap) { h.heap[0].wake = start.AddDate(1, 0, 0) },
		"a timer does not know its place":   func(h *Heap) { h.places[0]++ },
		"the count of empty places is off":  func(h *Heap) { h.empty++ },
	} {
		var h Heap
		h.Set(0, start)
		h.Set(1, start.Add(time.Second))
		damage(&h)
		if h.Check() == nil {
			t.Errorf("%s, and Check saw nothing", name)
		}
	}
}
