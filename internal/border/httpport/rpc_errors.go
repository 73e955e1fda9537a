package httpport

import (
	"context"
	byteorder "encoding/binary"
	"encoding/json"
	"maps"
	"net/http"
	"strings"

	"connectrpc.com/connect/v2"
)

// convertErrors is the interceptor that gives the error of an RPC its details and its headers. Connect would send an
// error of the api as UNKNOWN, without a message.
func convertErrors(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
		err := next(ctx, spec, stream)
		if err == nil {
			return nil
		}
		e := toConnect(err)
		call, _ := connect.CallInfoForServerContext(ctx)
		to := errorMetadata(call)
		for name, values := range errorHeaders(e) {
			to.SetValues(name, append(values, to.Values(name)...))
		}
		return e
	}
}

// errorMetadata returns where the metadata of a failed call belongs: in the trailers, beside the status. A unary call
// of the Connect protocol has its status in the headers.
func errorMetadata(call *connect.CallInfo) *connect.Header {
	if call.Protocol == connect.ProtocolNameConnect && call.Spec.StreamType == connect.StreamTypeUnary {
		return call.ResponseHeader()
	}
	return call.ResponseTrailer()
}

// refuseRPC answers an RPC that has not reached its handler. ErrorWriter sends no metadata, so refuseRPC adds the
// headers of the error beside the status. Writes fail only if the client has disconnected.
func (b *Border) refuseRPC(w http.ResponseWriter, r *http.Request, e *connect.Error) {
	headers := errorHeaders(e)
	var contentType string
	if r.Method == http.MethodPost { // a GET is a unary call of the Connect protocol
		contentType = strings.ToLower(r.Header.Get("Content-Type"))
	}
	switch {
	case strings.HasPrefix(contentType, "application/connect+"):
		_ = b.errors.Write(endOfStream{w, headers}, r, e)
	case strings.HasPrefix(contentType, "application/grpc") && !strings.HasPrefix(contentType, "application/grpc-web"):
		_ = b.errors.Write(w, r, e)
		for name, values := range headers {
			w.Header()[http.TrailerPrefix+name] = values
		}
	default:
		maps.Copy(w.Header(), headers)
		_ = b.errors.Write(w, r, e)
	}
}

// endOfStream adds trailers to the message that ends a stream of the Connect protocol.
type endOfStream struct {
	http.ResponseWriter
	trailers http.Header
}

// Write takes the whole envelope of the message: a byte of flags, four bytes of length, and JSON.
func (w endOfStream) Write(envelope []byte) (int, error) {
	end := struct {
		Error    json.RawMessage `json:"error"`
		Metadata http.Header     `json:"metadata,omitempty"`
	}{Metadata: w.trailers}
	if err := json.Unmarshal(envelope[5:], &end); err != nil {
		return 0, err
	}
	message, err := json.Marshal(end)
	if err != nil {
		return 0, err
	}
	prefix := byteorder.BigEndian.AppendUint32([]byte{envelope[0]}, uint32(len(message)))
	if _, err := w.ResponseWriter.Write(append(prefix, message...)); err != nil {
		return 0, err
	}
	return len(envelope), nil
}
