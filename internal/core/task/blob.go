package task

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"
)

// Blob refers to a payload or a result that is an object in the blob store.
type Blob struct {
	Key    string
	Size   int64
	SHA256 [32]byte // of the content
}

// Upload is a Blob that a client or a worker uploads. ID identifies the upload in the blob
// store; it is empty if one request is enough.
type Upload struct {
	Blob
	ID string
}

// errRef does not quote the reference, which may be a secret pasted into the wrong field.
var errRef = errors.New("is no reference; give the one that PrepareUpload returned")

// Ref returns the reference by which clients and workers name the upload.
func (u *Upload) Ref() string {
	return strings.Join([]string{
		u.Key, strconv.FormatInt(u.Size, 10), hex.EncodeToString(u.SHA256[:]), base64.RawURLEncoding.EncodeToString([]byte(u.ID)),
	}, ":")
}

// ParseRef parses the result of Upload.Ref. The error is a *InvalidError for field.
func ParseRef(field, ref string) (u Upload, err error) {
	parts := strings.Split(ref, ":")
	if len(parts) != 4 || len(ref) > maxRef || parts[0] == "" {
		return u, &InvalidError{field, errRef.Error()}
	}
	u.Key = parts[0]
	size, sizeErr := strconv.ParseInt(parts[1], 10, 64)
	digest, digestErr := hex.DecodeString(parts[2])
	id, idErr := base64.RawURLEncoding.DecodeString(parts[3])
	if errors.Join(sizeErr, digestErr, idErr) != nil || size < 0 || len(digest) != len(u.SHA256) {
		return Upload{}, &InvalidError{field, errRef.Error()}
	}
	u.Size, u.SHA256, u.ID = size, [32]byte(digest), string(id)
	return u, nil
}

// maxRef is more than the longest reference has, in bytes. The IDs of S3 have a few hundred.
const maxRef = 4096
