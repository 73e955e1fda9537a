// Package stores opens the blob store that a location names.
package stores

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"reparto/internal/blob"
	"reparto/internal/blob/file"
	"reparto/internal/blob/s3"
)

// Options of Open. The zero value is valid for S3.
type Options struct {
	// URL is the address at which clients and workers reach the handler of a file: store,
	// such as https://balancer.example.com:8080/blobs. S3 ignores it.
	URL string
	// Limit is the time limit of each call to S3, with its retries. Default: 10 s.
	Limit time.Duration
}

// Open opens the store at a location:
//
//	s3://BUCKET/PREFIX?endpoint=URL&region=NAME&path-style=1
//	file:DIRECTORY
//
// docs/operate/blob-store.md describes the options. The credentials for S3 come from the usual AWS
// environment variables and files. Open does not contact S3, so it succeeds while S3 is
// unreachable. It creates the directory of a file: store.
//
// A file: store (*file.Store) is also the http.Handler of its requests. Serve it at
// Options.URL, with the path of that URL stripped.
func Open(ctx context.Context, location string, o Options) (blob.Store, error) {
	scheme, where, _ := strings.Cut(location, ":")
	switch {
	case scheme == "s3":
		at, err := s3.Parse(location)
		if err != nil {
			return nil, err
		}
		return opened(s3.Open(ctx, at, cmp.Or(o.Limit, 10*time.Second)))
	case scheme == "file" && where != "":
		return opened(file.Open(where, o.URL))
	}
	return nil, fmt.Errorf("invalid location of a blob store: want s3://BUCKET/PREFIX or file:DIRECTORY, such as file:reparto-blobs")
}

// ID returns what identifies the store at a location, once it has been opened: balancers with
// the same ID use the same store. It reveals nothing.
func ID(location string) (string, error) {
	scheme, where, _ := strings.Cut(location, ":")
	identity := ""
	if scheme == "s3" {
		at, err := s3.Parse(location)
		if err != nil {
			return "", err
		}
		identity = at.PublicEndpoint + " " + at.Bucket + "/" + at.Prefix
	} else {
		secret, err := file.Secret(where)
		if err != nil {
			return "", err
		}
		identity = secret
	}
	digest := sha256.Sum256([]byte("blob store " + identity))
	return hex.EncodeToString(digest[:12]), nil
}

// opened avoids an interface that contains a nil pointer.
func opened[S blob.Store](s S, err error) (blob.Store, error) {
	if err != nil {
		return nil, err
	}
	return s, nil
}

// All lets a balancer use every kind of store without importing this package.
type All struct{}

// Open opens the store at a location, with url as Options.URL.
func (All) Open(ctx context.Context, location, url string) (blob.Store, error) {
	return Open(ctx, location, Options{URL: url})
}

// ID identifies the store at a location.
func (All) ID(location string) (string, error) { return ID(location) }
