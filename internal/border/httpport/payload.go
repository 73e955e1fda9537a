package httpport

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/wire"
	"reparto/internal/wire/remedy"
)

// The advice for a payload that is too large, without and with a blob store.
const (
	useBlobs     = "start the balancer with --blobs, or raise its --max-payload"
	raiseBlobMax = "raise the balancer's --blob-max"
)

// uploadBytes is about the most memory that a blob store takes for a body that passes through.
const uploadBytes = 8 << 20

// refuseEncoding refuses a request whose body would not be the task's value as its caller means it.
func refuseEncoding(r *http.Request) error {
	if coding := r.Header.Get("Content-Encoding"); coding != "" {
		return badHeader("Content-Encoding", fmt.Sprintf("is %q; send the payload without one", coding))
	}
	return nil
}

// readValue reads the body of an admitted request, as a signal's value or a task's result.
func (b *Border) readValue(w *response, r *http.Request) ([]byte, error) {
	if err := refuseEncoding(r); err != nil {
		return nil, err
	}
	content := b.newBody(w, r, int64(b.maxPayload), remedy.RaiseMaxPayload)
	defer content.end()
	return readAll(content, r.ContentLength)
}

// readPayload reads the body of an admitted request, as the payload of a task. It returns that either in memory or, if
// it exceeds the limit for payloads, as an Upload, which the caller must end.
func (b *Border) readPayload(ctx context.Context, w *response, r *http.Request, target api.UploadTarget) ([]byte, *api.Upload, error) {
	inline, most, cure := int64(b.maxPayload), b.services.MaxUpload(), raiseBlobMax
	switch {
	case most == 0:
		most, cure = inline, useBlobs
	case most <= inline:
		most = inline
	}
	content := b.newBody(w, r, most, cure)
	defer content.end()
	content.mostHeld = inline + uploadBytes
	var start []byte
	if r.ContentLength <= inline || r.ContentLength > most { // the first read refuses the latter
		var err error
		start, err = readAll(io.LimitReader(content, inline+1), r.ContentLength)
		if err != nil || int64(len(start)) <= inline {
			return start, nil, err
		}
	}
	upload, err := b.services.Upload(ctx, target, io.MultiReader(bytes.NewReader(start), content))
	if content.refusal != nil {
		return nil, nil, content.refusal
	}
	return nil, upload, b.services.Refusals.Call(ctx, err)
}

// readStreamedPayload is readPayload for a call that streams. It sets the payload of req. Call end after the call.
func (b *Border) readStreamedPayload(ctx context.Context, w *response, r *http.Request, req *pb.SubmitRequest) (end func(), _ error) {
	payload, upload, err := b.readPayload(ctx, w, r, api.UploadTarget{Function: req.GetFunction()})
	req.Payload, req.PayloadRef = payload, upload.Ref()
	return func() { upload.End(ctx, nil) }, err
}

// partBytes is the most memory that readAll takes before the bytes for it have arrived.
const partBytes = 64 << 10

// readAll is io.ReadAll for a body with a declared size, or -1. It collects a large body in pooled buffers, so that it
// allocates only the result, and clears no memory. It takes no memory on trust.
func readAll(body io.Reader, declared int64) ([]byte, error) {
	if declared >= 0 && declared <= 4<<10 {
		return io.ReadAll(body)
	}
	var parts [][]byte
	for size := 4 << 10; ; size = min(4*size, partBytes) {
		part := wire.Buffers.Get(size)
		defer wire.Buffers.Put(part) // after Join
		n, err := io.ReadFull(body, *part)
		parts = append(parts, (*part)[:n])
		if err == io.EOF || err == io.ErrUnexpectedEOF { // body.Read has its own error for a body that breaks off
			return bytes.Join(parts, nil), nil
		}
		if err != nil {
			return nil, err
		}
	}
}
