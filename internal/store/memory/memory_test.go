package memory

import (
	"slices"
	"testing"

	"reparto/internal/store/storetest"
)

func TestStore_KeepsThePromise(t *testing.T) {
	for _, c := range slices.Concat(storetest.Cases, storetest.LargeCases) {
		t.Run(c.Name, func(t *testing.T) {
			t.Parallel()
			s := New()
			c.Run(t, storetest.Backend{Store: s, Share: func() (storetest.Store, error) { return s.Share(), nil }})
		})
	}
}
