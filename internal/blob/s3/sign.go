package s3

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/auth"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"reparto/internal/blob"
)

// signer signs requests for the objects at one address. The SDK's PresignClient returns the same
// requests, but builds its middleware and resolves the address for each of them.
type signer struct {
	v4              *v4.Signer
	creds           aws.CredentialsProvider
	base            url.URL // the key follows its path
	service, region string
}

// newSigner returns a signer for the address that a client of the SDK would use.
func newSigner(ctx context.Context, o s3.Options, at Location) (*signer, error) {
	e, err := o.EndpointResolverV2.ResolveEndpoint(ctx, s3.EndpointParameters{
		Bucket: &at.Bucket, Region: &o.Region, Endpoint: o.BaseEndpoint, ForcePathStyle: &o.UsePathStyle,
		UseFIPS:      new(o.EndpointOptions.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled),
		UseDualStack: new(o.EndpointOptions.UseDualStackEndpoint == aws.DualStackEndpointStateEnabled),
	})
	if err != nil {
		return nil, errors.New("blob store: the bucket has no address: check its name, region= and endpoint= in --blobs")
	}
	s := &signer{base: e.URI, creds: o.Credentials, v4: v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })}
	s.base.Path = strings.TrimSuffix(s.base.Path, "/") + "/" + at.Prefix
	schemes, _ := auth.GetAuthOptions(&e.Properties)
	for _, scheme := range schemes {
		if strings.HasSuffix(scheme.SchemeID, "sigv4") {
			s.service, _ = smithyhttp.GetSigV4SigningName(&scheme.SignerProperties)
			s.region, _ = smithyhttp.GetSigV4SigningRegion(&scheme.SignerProperties)
			return s, nil
		}
	}
	return nil, errors.New("blob store: directory buckets are not supported: use a general purpose bucket")
}

// unsigned is a request for an object. All of it is signed.
type unsigned struct {
	method, key string
	query       url.Values  // may be nil
	header      http.Header // may be nil
	size        int64       // of the body
}

// sign returns a request that expires after ttl, or with the credentials. It blocks only if the
// credentials must be renewed.
func (s *signer) sign(ctx context.Context, u unsigned, ttl time.Duration) (blob.Request, error) {
	c, err := s.creds.Retrieve(ctx)
	if err != nil {
		return blob.Request{}, err
	}
	// The signature contains whole seconds.
	now, ttl := time.Now().Truncate(time.Second), max(time.Second, min(ttl, blob.MaxTTL)).Truncate(time.Second)
	at := s.base
	at.Path += u.key
	at.RawQuery = "X-Amz-Expires=" + strconv.Itoa(int(ttl.Seconds())) + "&" + u.query.Encode()
	r := &http.Request{Method: u.method, URL: &at, Header: u.header, ContentLength: u.size}
	address, header, err := s.v4.PresignHTTP(ctx, c, r, "UNSIGNED-PAYLOAD", s.service, s.region, now)
	if err != nil {
		return blob.Request{}, err
	}
	signed := blob.Request{URL: address, Header: map[string]string{}, Expires: now.Add(ttl)}
	if c.CanExpire && c.Expires.Before(signed.Expires) {
		signed.Expires = c.Expires
	}
	for name := range header {
		if name != "Host" && name != "Content-Length" { // HTTP clients set these themselves
			signed.Header[name] = header.Get(name)
		}
	}
	return signed, nil
}
