package token

import (
	"math/rand/v2"
	"testing"
)

// TestTokens_PublishedVector is the test vector of Speck64/128 in its paper.
func TestTokens_PublishedVector(t *testing.T) {
	k := NewCipher([16]byte{0, 1, 2, 3, 8, 9, 10, 11, 16, 17, 18, 19, 24, 25, 26, 27})
	const plain, sealed = 0x3b7265747475432d, 0x8c6fa548454e028b
	if got := k.Seal(plain); got != sealed {
		t.Errorf("sealed as %x, want %x", got, uint64(sealed))
	}
	if got := k.Open(sealed); got != plain {
		t.Errorf("opened as %x, want %x", got, uint64(plain))
	}
}

func TestTokens_LeadBack(t *testing.T) {
	k, r := NewCipher([16]byte{1}), rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		n := r.Uint64()
		if got := k.Open(k.Seal(n)); got != n {
			t.Fatalf("%x became %x", n, got)
		}
	}
}
