// Package parse reads the forms that people type and save: numbers, sizes, durations, times
// and rates. Flags, variables, files, headers and forms all use it, so that a value means the
// same at every door.
//
// White space around a value is ignored, and so is letter case where it has no meaning. An
// error says what to give, and does not quote the value: the caller names that and its place.
package parse

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// maxLen is the length of the longest number, duration or time, in bytes.
const maxLen = 128

// Bool parses true, yes, on or 1, their opposites, and the first letters t, y, f and n.
func Bool(s string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(s)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, errors.New("want true or false, yes or no, on or off")
}

// leadingZeros matches the zeros that would make Go read a number as octal.
var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*([0-9])`)

// Int parses a whole number that fits a signed integer of that many bits. Leading zeros do not
// make it octal. It may have underscores, and the prefixes 0x, 0o and 0b.
func Int(s string, bits int) (int64, error) {
	n, err := strconv.ParseInt(leadingZeros.ReplaceAllString(strings.TrimSpace(s), "$1$2"), 0, bits)
	switch {
	case errors.Is(err, strconv.ErrRange):
		return 0, fmt.Errorf("want a whole number of at most %d", int64(math.MaxInt64>>(64-bits)))
	case err != nil:
		return 0, errors.New("want a whole number, in digits alone")
	}
	return n, nil
}

// Float parses a number with a decimal point.
func Float(s string) (float64, error) {
	if n, err := Int(s, 64); err == nil {
		return float64(n), nil
	}
	f, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
	if err != nil || math.IsNaN(f) {
		return 0, errors.New("want a number such as 2 or 0.5")
	}
	return f, nil
}

var sizeForm = regexp.MustCompile(`^([0-9]*\.?[0-9]+)\s*(?:([kmgt])(ib|i|b|)|b|bytes?)$`)

// Size parses a number of bytes, such as 4096, 10MiB, 10Mi or 1.5 GB. A kB has 1,000 bytes and
// a KiB 1,024. A part of a byte is dropped. 10M is an error, since programs disagree about it.
func Size(s string) (int64, error) {
	if n, err := Int(s, 64); err == nil {
		return n, nil
	}
	m := sizeForm.FindStringSubmatch(strings.ToLower(strings.TrimSpace(s)))
	if m == nil || len(s) > maxLen {
		return 0, errors.New("want a size such as 4096, 10MiB or 1.5GB")
	}
	number, prefix, kind := m[1], strings.ToUpper(m[2]), m[3]
	if prefix != "" && kind == "" {
		return 0, fmt.Errorf("want %[1]s%[2]siB for powers of 1024, or %[1]s%[2]sB for powers of 1000", number, prefix)
	}
	base := big.NewRat(1024, 1)
	if kind == "b" {
		base = big.NewRat(1000, 1)
	}
	size, _ := new(big.Rat).SetString(number) // sizeForm has checked it
	if prefix != "" {
		for range strings.Index("kmgt", m[2]) + 1 {
			size.Mul(size, base)
		}
	}
	whole := new(big.Int).Quo(size.Num(), size.Denom())
	if !whole.IsInt64() || whole.Sign() == 0 && size.Sign() > 0 { // 0 often means no limit
		return 0, errors.New("want a size from 1 byte to 8 million TiB")
	}
	return whole.Int64(), nil
}
