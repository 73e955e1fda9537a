package functions

import (
	"context"
	"math/big"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"reparto/worker"
)

// Sum adds the integers in the payload, which are decimal and separated by commas, and
// returns the sum in decimal. Integers may have any size.
//
// Sum accepts what Python's int() accepts, because the programs it replaces were
// written in Python: white space around each integer, a sign, single underscores
// between digits, and digits of any script. The error for the first invalid item is
// Python's too:
//
//	invalid literal for int() with base 10: 'abc'
func Sum(ctx context.Context, t worker.Task) ([]byte, error) {
	var (
		small int64 // the part of the sum that is not in large
		large *big.Int
	)
	for rest, more := string(t.Payload), true; more; {
		var item string
		item, rest, more = strings.Cut(rest, ",")
		item = strings.TrimFunc(item, isSpace)
		if n, ok := parseSmall(item); ok {
			if small < -smallLimit || small > smallLimit {
				large, small = addTo(large, big.NewInt(small)), 0
			}
			small += n
			continue
		}
		if err := ctx.Err(); err != nil {
			return nil, context.Cause(ctx)
		}
		n, ok := parseInt(item)
		if !ok {
			return nil, badPayload(invalidLiteral(item))
		}
		large = addTo(large, n)
	}
	if large == nil {
		return strconv.AppendInt(nil, small, 10), nil
	}
	return large.Add(large, big.NewInt(small)).Append(nil, 10), nil
}

// Integers returns the integers that Sum would add, for display.
func Integers(payload []byte) ([]*big.Int, error) {
	var all []*big.Int
	for item := range strings.SplitSeq(string(payload), ",") {
		item = strings.TrimFunc(item, isSpace)
		n, ok := parseInt(item)
		if !ok {
			return nil, invalidLiteral(item)
		}
		all = append(all, n)
	}
	return all, nil
}

func addTo(sum, n *big.Int) *big.Int {
	if sum == nil {
		return n
	}
	return sum.Add(sum, n)
}

// smallDigits is the number of digits that always fit an int64, even when added to a
// sum below smallLimit.
const (
	smallDigits = 18
	smallLimit  = 1 << 62
)

// parseSmall parses the most common integers quickly: ASCII digits with or without a
// minus, few enough for an int64.
func parseSmall(s string) (n int64, ok bool) {
	digits := strings.TrimPrefix(s, "-")
	if digits == "" || len(digits) > smallDigits {
		return 0, false
	}
	for i := range len(digits) {
		c := digits[i] - '0'
		if c > 9 {
			return 0, false
		}
		n = n*10 + int64(c)
	}
	if len(digits) < len(s) {
		n = -n
	}
	return n, true
}

// parseInt parses an integer of any size as Python's int() does, but without
// surrounding white space.
func parseInt(s string) (*big.Int, bool) {
	negative := strings.HasPrefix(s, "-")
	if negative || strings.HasPrefix(s, "+") {
		s = s[1:]
	}
	digits := make([]byte, 0, len(s))
	last := '_' // so that a leading underscore counts as a double one
	for _, r := range s {
		switch d, ok := digitValue(r); {
		case ok:
			digits = append(digits, '0'+d)
		case r != '_' || last == '_':
			return nil, false
		}
		last = r
	}
	if last == '_' {
		return nil, false // ends with an underscore, or is empty
	}
	n := fromDigits(string(digits), map[int]*big.Int{})
	if negative {
		n.Neg(n)
	}
	return n, true
}

// digitValue returns the value of a decimal digit of any script. Unicode places such
// digits in runs of ten, starting with zero.
func digitValue(r rune) (byte, bool) {
	if r < utf8.RuneSelf {
		return byte(r - '0'), '0' <= r && r <= '9'
	}
	for _, run := range unicode.Nd.R16 {
		if rune(run.Lo) <= r && r <= rune(run.Hi) {
			return byte((r - rune(run.Lo)) % 10), true
		}
	}
	for _, run := range unicode.Nd.R32 {
		if rune(run.Lo) <= r && r <= rune(run.Hi) {
			return byte((r - rune(run.Lo)) % 10), true
		}
	}
	return 0, false
}

// splitDigits is the number of digits from which parsing in halves is faster.
const splitDigits = 2048

// fromDigits parses ASCII digits. big.Int's own parser takes time quadratic in their
// number: half a minute for 4 MiB. Parsing two halves and combining them by a
// multiplication takes a second. powers caches the required powers of ten by exponent.
func fromDigits(s string, powers map[int]*big.Int) *big.Int {
	if len(s) <= splitDigits {
		n, _ := new(big.Int).SetString(s, 10)
		return n
	}
	// The length of the lower part is splitDigits/2 times a power of two, so that few
	// powers of ten are needed.
	low := splitDigits / 2
	for low*2 < len(s) {
		low *= 2
	}
	n := fromDigits(s[:len(s)-low], powers)
	n.Mul(n, powerOfTen(low, powers))
	return n.Add(n, fromDigits(s[len(s)-low:], powers))
}

func powerOfTen(exponent int, powers map[int]*big.Int) *big.Int {
	if p := powers[exponent]; p != nil {
		return p
	}
	var p *big.Int
	if exponent <= splitDigits/2 {
		p = new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(exponent)), nil)
	} else {
		half := powerOfTen(exponent/2, powers)
		p = new(big.Int).Mul(half, half)
	}
	powers[exponent] = p
	return p
}

// isSpace reports whether Python's strip() removes the character: it is white space in
// unicode.IsSpace, or one of the four ASCII separators.
func isSpace(r rune) bool { return unicode.IsSpace(r) || 0x1c <= r && r <= 0x1f }
