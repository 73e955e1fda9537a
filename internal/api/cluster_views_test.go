package api

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	pb "reparto/gen/reparto/v1"
)

func TestMergePages_AnyPageSizes_ListEachEntryOnceInOrder(t *testing.T) {
	order := func(a, b *pb.Worker) int { return cmp.Compare(a.GetSlots(), b.GetSlots()) }
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		balancers, want := make([][]*pb.Worker, 1+random.IntN(4)), []*pb.Worker(nil)
		for id := range int32(20) {
			for i := range balancers {
				if random.IntN(2) == 0 {
					w := &pb.Worker{Slots: id}
					balancers[i], want = append(balancers[i], w), append(want, w)
				}
			}
		}
		size := 1 + random.IntN(6)
		var got []*pb.Worker
		for after, more := int32(-1), true; more; {
			var pages []partialPage[*pb.Worker]
			for _, all := range balancers {
				rest := slices.DeleteFunc(slices.Clone(all), func(w *pb.Worker) bool { return w.GetSlots() <= after })
				n := min(1+random.IntN(size), len(rest)) // a page may end early for its bytes
				pages = append(pages, partialPage[*pb.Worker]{rest[:n], n < len(rest)})
			}
			var page []*pb.Worker
			if page, more = mergePages(pages, int32(size), order); len(page) > 0 {
				after = page[len(page)-1].GetSlots()
			}
			if got = append(got, page...); len(page) > size && page[0].GetSlots() != after {
				t.Fatalf("seed %d: %d entries on a page of %d", seed, len(page), size)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		}
	}
}
