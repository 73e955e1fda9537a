package balance

import (
	"encoding/binary"
	"math/bits"
)

// tokens encrypts the numbers of assignments, so that tokens can't be guessed, and
// decrypts them, with the block cipher Speck64/128 (Beaulieu and others, "The Simon and
// Speck Families of Lightweight Block Ciphers", 2013). So a token has 64 unpredictable
// bits, no two are the same, and each leads to its assignment without a table.
type tokens [27]uint32

func newTokens(key [16]byte) (t tokens) {
	var l [3]uint32
	k := binary.LittleEndian.Uint32(key[:])
	for i := range l {
		l[i] = binary.LittleEndian.Uint32(key[4*i+4:])
	}
	for i := range t {
		t[i] = k
		next := (k + bits.RotateLeft32(l[i%3], -8)) ^ uint32(i)
		l[i%3] = next
		k = bits.RotateLeft32(k, 3) ^ next
	}
	return t
}

// seal returns the token of a number.
func (t *tokens) seal(number uint64) uint64 {
	x, y := uint32(number>>32), uint32(number)
	for _, k := range t {
		x = (bits.RotateLeft32(x, -8) + y) ^ k
		y = bits.RotateLeft32(y, 3) ^ x
	}
	return uint64(x)<<32 | uint64(y)
}

// open returns the number of a token.
func (t *tokens) open(token uint64) uint64 {
	x, y := uint32(token>>32), uint32(token)
	for i := len(t) - 1; i >= 0; i-- {
		y = bits.RotateLeft32(y^x, -3)
		x = bits.RotateLeft32((x^t[i])-y, 8)
	}
	return uint64(x)<<32 | uint64(y)
}
