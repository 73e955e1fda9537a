package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"regexp"
	"strings"
	"time"
)

// tokenPrefix begins each token that NewToken creates, so that people and secret
// scanners recognise it.
const tokenPrefix = "rpt_"

// hashPrefix begins the hash of a token in the file.
const hashPrefix = "sha256:"

type tokenHash [sha256.Size]byte

func hashOf(token string) tokenHash { return sha256.Sum256([]byte(token)) }

// NewToken returns a new token and the hash line for the file. The token has 256 random
// bits, so its plain hash can't be reversed by guessing.
func NewToken() (token, hashLine string) {
	var secret [32]byte
	rand.Read(secret[:])
	token = tokenPrefix + base64.RawURLEncoding.EncodeToString(secret[:])
	h := hashOf(token)
	return token, hashPrefix + hex.EncodeToString(h[:])
}

// tokenPattern matches what NewToken returns, and no longer word. The last character has only four of the bits.
var tokenPattern = regexp.MustCompile(tokenPrefix + `[\w-]{42}[AEIMQUYcgkosw048]([^\w-]|$)`)

// ContainsToken reports whether text has a token from NewToken, valid or not.
func ContainsToken(text string) bool { return tokenPattern.MatchString(text) }

func (r *rules) byToken(now time.Time, token string) (Identity, error) {
	// The duration of this lookup reveals nothing useful: the key is the token's
	// SHA-256, and the token is too random to guess.
	t, ok := r.tokens[hashOf(token)]
	switch {
	case !ok && !strings.HasPrefix(token, tokenPrefix):
		return refuse(BadToken, "the token is unknown; if it is for a worker's server, add Reparto's as \"%s: Bearer TOKEN\"", Header)
	case !ok:
		return refuse(BadToken, "the token is unknown")
	case !t.expires.IsZero() && !now.Before(t.expires):
		return refuse(TokenExpired, "the token of %s expired at %s", t.principal.Name, t.expires.UTC().Format(time.RFC3339))
	}
	return Identity{Principal: t.principal, Expires: t.expires}, nil
}

// parseHash parses a hash line.
func parseHash(line string) (h tokenHash, err error) {
	digits, ok := strings.CutPrefix(line, hashPrefix)
	b, bad := hex.DecodeString(digits)
	if !ok || bad != nil || len(b) != len(h) {
		return h, errors.New("want sha256: and 64 hexadecimal digits, as \"reparto token new\" prints them; a token itself does not belong here")
	}
	copy(h[:], b)
	return h, nil
}
