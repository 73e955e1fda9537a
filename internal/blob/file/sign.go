package file

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"reparto/internal/blob"
)

// grant is the operation that a signed request allows.
type grant struct {
	method string
	key    string

	// For PUT:
	part   int
	size   int64 // of the part
	digest [32]byte
	whole  blob.Object // without digests of parts
}

// sign returns the request for a grant.
func (s *Store) sign(g grant, ttl time.Duration) blob.Request {
	expires := time.Now().Add(max(time.Second, min(ttl, blob.MaxTTL))).Truncate(time.Second)
	q := url.Values{"expires": {strconv.FormatInt(expires.Unix(), 10)}}
	if g.method == http.MethodPut {
		q.Set("part", strconv.Itoa(g.part))
		q.Set("size", strconv.FormatInt(g.size, 10))
		q.Set("sha256", hex.EncodeToString(g.digest[:]))
		q.Set("of-size", strconv.FormatInt(g.whole.Size, 10))
		q.Set("of-sha256", hex.EncodeToString(g.whole.SHA256[:]))
	}
	q.Set("signature", s.signature(g.method, g.key, q))
	u := s.url.JoinPath(g.key)
	u.RawQuery = q.Encode()
	return blob.Request{URL: u.String(), Expires: expires}
}

// signature signs all parameters but an earlier signature.
func (s *Store) signature(method, key string, q url.Values) string {
	q.Del("signature")
	mac := hmac.New(sha256.New, s.secret)
	fmt.Fprintf(mac, "%s\n%s\n%s", method, key, q.Encode())
	return hex.EncodeToString(mac.Sum(nil))
}

// verify checks a request's signature and expiry, and returns its grant. The error is for
// the client.
func (s *Store) verify(method, key string, q url.Values) (g grant, err error) {
	if method == http.MethodHead {
		method = http.MethodGet
	}
	signed := q.Get("signature")
	if blob.CheckKey(key) != nil || !hmac.Equal([]byte(signed), []byte(s.signature(method, key, q))) {
		return g, fmt.Errorf("the signature is wrong: send the request exactly as the balancer returned it")
	}
	// Signed, so it was written by sign.
	number := func(name string) int64 { n, _ := strconv.ParseInt(q.Get(name), 10, 64); return n }
	digest := func(name string) (d [32]byte) { _, _ = hex.Decode(d[:], []byte(q.Get(name))); return d }
	if expires := time.Unix(number("expires"), 0); time.Now().After(expires) {
		return g, fmt.Errorf("the request expired at %s: get a new one from the balancer", expires.UTC().Format(time.RFC3339))
	}
	return grant{
		method: method, key: key, part: int(number("part")), size: number("size"), digest: digest("sha256"),
		whole: blob.Object{Key: key, Size: number("of-size"), SHA256: digest("of-sha256")},
	}, nil
}
