package storetest_test

import (
	"slices"
	"testing"

	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// TestFaulty_KeepsThePromise: the store in the dispatcher's tests must pass the same
// suite as any other, including its faults.
func TestFaulty_KeepsThePromise(t *testing.T) {
	for _, c := range slices.Concat(storetest.Cases, storetest.LargeCases) {
		t.Run(c.Name, func(t *testing.T) {
			t.Parallel()
			m := memory.New()
			s := storetest.NewFaulty(m)
			c.Run(t, storetest.Backend{
				Store: s, Break: s.Break, Share: func() (storetest.Store, error) { return m.Share(), nil },
			})
		})
	}
}
