package ordered

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestOrdered_AnyChanges_YieldsTheMapInOrder(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	of := map[string]int{}
	o := Keys[int]{entries: of}
	for i := range 5000 {
		key := fmt.Sprintf("%03d", rng.IntN(300))
		if _, there := of[key]; there {
			delete(of, key)
		} else {
			of[key] = i
			o.Add(key)
		}
		if rng.IntN(20) > 0 {
			continue
		}
		after := fmt.Sprintf("%03d", rng.IntN(300))
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(of)), func(k string) bool { return k <= after })
		var got []string
		for k, v := range o.After(after) {
			if got = append(got, k); v != of[k] {
				t.Fatalf("%s has the value %d, want %d", k, v, of[k])
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("after %s came %v, want %v", after, got, want)
		}
	}
}

func TestOrdered_ShortLivedKeys_DoNotAccumulate(t *testing.T) {
	of := map[string]int{}
	o := Keys[int]{entries: of}
	for i := range 100_000 {
		key := fmt.Sprint(i)
		of[key] = i
		o.Add(key)
		delete(of, key)
	}
	if n := len(o.keys) + len(o.added); n > minAddedToMerge+1 {
		t.Errorf("%d keys are kept of an empty map", n)
	}
}
