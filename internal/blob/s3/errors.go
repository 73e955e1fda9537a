package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/aws/smithy-go"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"

	"reparto/internal/blob"
)

// fault is an error with a remedy. It contains no URL and no credential.
type fault struct {
	store string // the name of the store
	what  string // what happened
	do    string // what to do about it
	cause error  // nil, or an error for errors.Is
}

func (f *fault) Error() string { return f.store + ": " + f.what + ": " + f.do }
func (f *fault) Unwrap() error { return f.cause }

const (
	rights   = "give these credentials the rights that docs/operate/blob-store.md lists"
	bucket   = "create the bucket, or correct --blobs"
	region   = "correct region= in --blobs; some servers need path-style=1"
	overload = "nothing, the call is repeated; if this persists, look at the load and the disks of the store"
)

// remedies says what to do about errors of S3, by their codes. Answers to HEAD have no body;
// the SDK derives their codes from the status.
var remedies = map[string]string{
	"NoSuchBucket":                 bucket,
	"AccessDenied":                 rights,
	"Forbidden":                    "check the credentials, and " + rights,
	"InvalidAccessKeyId":           "check AWS_ACCESS_KEY_ID, or the profile in use",
	"SignatureDoesNotMatch":        "check AWS_SECRET_ACCESS_KEY, or the profile in use",
	"ExpiredToken":                 "renew the credentials",
	"RequestTimeTooSkewed":         clocks,
	"AuthorizationHeaderMalformed": region,
	"PermanentRedirect":            region,
	"MovedPermanently":             region,
	"SlowDown":                     overload,
	"ServiceUnavailable":           overload,
	"InternalError":                overload,
	"XMinioStorageFull":            "free space on the disks of the store",
	"InsufficientStorage":          "free space on the disks of the store",
	"QuotaExceeded":                "raise the quota of the store, or delete objects",
}

// errNoDigest means that an object lacks the metadata of Upload.
var errNoDigest = errors.New("no digest")

// errNotImplemented is the cause of a fault whose server lacks a feature of S3.
var errNotImplemented = errors.New("not implemented")

var errNoBucket = &smithy.GenericAPIError{Code: "NoSuchBucket"}

// explain converts an error of the SDK to a *fault. ctx is the context of the call.
func (s *Store) explain(ctx context.Context, err error) error {
	if err == nil || errors.Is(err, blob.ErrDamaged) || errors.As(err, new(*fault)) {
		return err
	}
	var (
		api     smithy.APIError
		answer  *awshttp.ResponseError
		dns     *net.DNSError
		network *net.OpError
	)
	f := &fault{store: "blob store s3://" + s.at.Bucket}
	switch {
	case errors.Is(context.Cause(ctx), errSlow):
		f.what, f.do, f.cause = "no answer in time", "check the network and the load of the store", context.DeadlineExceeded
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, errCredentials):
		f.what, f.do = "no credentials", "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give the machine a role"
	case code(err) == "NotImplemented":
		f.what, f.do, f.cause = "NotImplemented", "use a server that has the features that docs/operate/blob-store.md lists", errNotImplemented
	case errors.As(err, &api):
		f.what, f.do = fmt.Sprintf("%.64s", api.ErrorCode()), remedies[api.ErrorCode()]
		if f.do == "" && errors.As(err, &answer) && answer.HTTPStatusCode() >= http.StatusInternalServerError {
			f.do = overload
		}
		if f.do == "" {
			f.do = fmt.Sprintf("the store says %.200q", api.ErrorMessage())
		}
	case errors.As(err, &dns):
		f.what, f.do = "host "+dns.Name+" is not found", "correct endpoint= in --blobs; some servers need path-style=1"
	case errors.As(err, &network):
		f.what, f.do = network.Error(), "check the network, that the store runs, and endpoint= in --blobs"
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		f.what, f.do = "the connection broke", "nothing, if it happens rarely; else check the network"
	case errors.Is(err, errNoDigest):
		f.what, f.do = "an object without metadata", "check that endpoint= in --blobs is an S3 server that keeps x-amz-meta-sha256"
	default:
		f.what, f.do = "the answer can't be understood", "check that endpoint= in --blobs is an S3 server"
	}
	return f
}

// code returns the code of an error of S3, or "".
func code(err error) string {
	var api smithy.APIError
	if errors.As(err, &api) {
		return api.ErrorCode()
	}
	return ""
}

// errSlow is the cause of the end of a call that took too long.
var errSlow = errors.New("time limit of a call to the blob store")

// call returns a context for one call.
func (s *Store) call(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, s.limit, errSlow)
}
