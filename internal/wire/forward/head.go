package forward

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

// Head is the status and the headers of a response. It is the first piece of an answer.
type Head struct {
	Status int         `json:"status"`
	Header http.Header `json:"headers"`
}

// Encode returns the piece for the head. Map its addresses first. The error may be an *AddressError.
func (h Head) Encode(p Public, dropped *Dropped) ([]byte, error) {
	if err := h.checkFinal(); err != nil {
		return nil, err
	}
	return h.encode(p, dropped)
}

func (h Head) encode(p Public, dropped *Dropped) ([]byte, error) {
	h, err := h.checked(p, dropped)
	if err != nil {
		return nil, err
	}
	noteInvalidCookies(p.Function, h.Header, dropped)
	h.Header = toText(h.Header)
	return marshal(h), nil
}

// DecodeHead returns the head that may be sent to a caller for this piece. Its headers keep a browser from giving the
// body the rights of the console's origin, and a proxy from storing it or holding it back.
func DecodeHead(piece []byte, p Public) (Head, error) {
	h, err := decodeHead(piece, p)
	if err == nil {
		err = h.checkFinal()
	}
	if err != nil {
		return Head{}, err
	}
	kinds := strings.Join(h.Header["Content-Type"], ",")
	if kinds == "" || namesScript(kinds) { // the console's policy trusts each script of its origin
		h.Header.Set("Content-Type", "application/octet-stream")
	}
	h.Header.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Header.Set("X-Content-Type-Options", "nosniff")
	h.Header.Set("Cache-Control", "no-store")
	h.Header.Set("X-Accel-Buffering", "no")
	return h, nil
}

// decodeHead reverses encode, and scopes the cookies.
func decodeHead(piece []byte, p Public) (Head, error) {
	var h Head
	if json.Unmarshal(piece, &h) != nil {
		return Head{}, errors.New("the first piece is not a status and headers in JSON")
	}
	var err error
	if h.Header, err = fromText(h.Header); err != nil {
		return Head{}, err
	}
	if h, err = h.checked(p, nil); err != nil {
		return Head{}, err
	}
	scopeCookies(p.Function, h.Header)
	return h, nil
}

// checkFinal returns an error unless a body may follow the head's status.
func (h Head) checkFinal() error {
	if h.Status < http.StatusOK || h.Status > 599 {
		return fmt.Errorf("the status is %d, and not from 200 to 599", h.Status)
	}
	return nil
}

// checked returns the head with the headers that a caller may see.
func (h Head) checked(p Public, dropped *Dropped) (Head, error) {
	h.Header = filter(h.Header, passesOut, dropped)
	if err := h.checkAddresses(p, dropped); err != nil {
		return Head{}, err
	}
	lengths := h.Header["Content-Length"]
	if len(lengths) == 0 {
		return h, nil
	}
	if _, err := strconv.ParseUint(strings.Join(lengths, ","), 10, 63); err != nil {
		return Head{}, errors.New("the header Content-Length is not one number")
	}
	return h, nil
}

// UnknownLength is the length of a body that its head does not declare.
const UnknownLength = -1

// BodyLength returns how many bytes follow a head from DecodeHead, in response to a request with this method.
func (h Head) BodyLength(method string) int64 {
	if method == http.MethodHead || h.Status == http.StatusNoContent || h.Status == http.StatusNotModified {
		return 0
	}
	length, err := strconv.ParseInt(h.Header.Get("Content-Length"), 10, 64)
	if err != nil {
		return UnknownLength
	}
	return length
}

// namesScript reports whether a list of media types has one that browsers run. They take the last valid type of a
// list, so each counts.
func namesScript(kinds string) bool {
	for kind := range strings.SplitSeq(strings.ToLower(kinds), ",") {
		kind, _, _ = strings.Cut(kind, ";")
		for _, language := range []string{"javascript", "ecmascript", "jscript", "livescript"} {
			if strings.Contains(kind, language) {
				return true
			}
		}
	}
	return false
}
