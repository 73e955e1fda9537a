// Package token makes the tokens with which workers name their assignments.
package token

import (
	"encoding/binary"
	"math/bits"
)

// Cipher encrypts the numbers of assignments, so that tokens can't be guessed, and
// decrypts them, with the block cipher Speck64/128 (Beaulieu and others, "The Simon and
// Speck Families of Lightweight Block Ciphers", 2013). So a token has 64 unpredictable
// bits, no two are the same, and each leads to its assignment without a table.
type Cipher [27]uint32

// NewCipher returns the Cipher with a key.
func NewCipher(key [16]byte) (t Cipher) {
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

// Seal returns the token of a number.
func (t *Cipher) Seal(number uint64) uint64 {
	x, y := uint32(number>>32), uint32(number)
	for _, k := range t {
		x = (bits.RotateLeft32(x, -8) + y) ^ k
		y = bits.RotateLeft32(y, 3) ^ x
	}
	return uint64(x)<<32 | uint64(y)
}

// Open returns the number of a token.
func (t *Cipher) Open(token uint64) uint64 {
	x, y := uint32(token>>32), uint32(token)
	for i := len(t) - 1; i >= 0; i-- {
		y = bits.RotateLeft32(y^x, -3)
		x = bits.RotateLeft32((x^t[i])-y, 8)
	}
	return uint64(x)<<32 | uint64(y)
}
