package transfer

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
)

// refused is an answer of the blob store other than success.
type refused struct {
	status int
	code   string // S3's name for the error, or empty. The rest of the body may contain secrets
}

var errorCode = regexp.MustCompile(`<Code>([A-Za-z0-9]{1,64})</Code>`)

// readRefusal reads enough of an answer that its connection can be reused.
func readRefusal(answer *http.Response) *refused {
	r := &refused{status: answer.StatusCode}
	body, _ := io.ReadAll(io.LimitReader(answer.Body, 64<<10)) // a broken body leaves the status
	if found := errorCode.FindSubmatch(body); found != nil {
		r.code = string(found[1])
	}
	return r
}

func (r *refused) Error() string {
	s := fmt.Sprintf("the blob store answered %d %s", r.status, http.StatusText(r.status))
	if r.code != "" {
		s += " (" + r.code + ")"
	}
	if do := r.remedy(); do != "" {
		s += ": " + do
	}
	return s
}

func (r *refused) remedy() string {
	switch {
	case r.tokenExpired():
		return "the balancer's credentials for the store have expired: try again, or renew them"
	case r.status == http.StatusBadRequest && mismatches[r.code]:
		return "don't change a file while it is uploaded"
	case r.status == http.StatusForbidden:
		return "check the clocks, and the balancer's credentials for the store"
	case r.status == http.StatusRequestEntityTooLarge:
		return "let the proxy in front of the store accept bodies of 64 MiB"
	case r.status == http.StatusNotImplemented:
		return "run reparto doctor --blobs"
	case r.status == http.StatusInsufficientStorage:
		return "free space on the disk of the store"
	}
	return ""
}

// mismatches are the codes for other bytes than announced. A store in a directory sends none.
var mismatches = map[string]bool{"": true, "BadDigest": true, "XAmzContentChecksumMismatch": true, "XAmzContentSHA256Mismatch": true}

// final reports whether the same request would be refused again. S3 reports a slow or broken
// connection with status 400.
func (r *refused) final() bool {
	if r.code == "RequestTimeout" || r.code == "IncompleteBody" {
		return false
	}
	return r.status == http.StatusNotImplemented || r.status < 500 && r.status != http.StatusRequestTimeout && r.status != http.StatusTooManyRequests
}

// mayHaveExpired reports whether a new URL may be accepted.
func (r *refused) mayHaveExpired() bool { return r.status == http.StatusForbidden || r.tokenExpired() }

// tokenExpired reports whether the credentials have expired that signed the URL. The status is 400.
func (r *refused) tokenExpired() bool {
	return r.code == "ExpiredToken" || r.code == "TokenRefreshRequired"
}
