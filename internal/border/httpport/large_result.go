package httpport

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"

	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"

	"reparto/internal/api"
	"reparto/internal/wire"
)

const (
	// resultPiece is how many bytes of a large result the client must read within each Options.WriteLimit.
	resultPiece = 64 << 10
	// maxTextCheck is how many bytes of a large result decide whether it is text. The head of the response waits for
	// the check, so a longer one could exceed the timeout of a proxy.
	maxTextCheck = 64 << 20
)

// sendLargeResult streams a result from the blob store as the response. ctx must be admitted. After an error, nothing
// has been sent. If the object fails later, the response is aborted.
func (b *Border) sendLargeResult(
	ctx context.Context, w *response, r *http.Request, id string, result *api.LargeResult,
) error {
	release, err := result.Hold(ctx)
	if err != nil {
		return err
	}
	defer release()
	kind := w.Header().Get("Content-Type")
	if kind == "" {
		kind, err = typeOfLargeResult(ctx, result)
		if err != nil {
			return result.Refusal(ctx, err)
		}
	}
	content, err := result.Open(ctx)
	if err != nil {
		return result.Refusal(ctx, err)
	}
	defer func() { _ = content.Close() }() // it was only read

	setResultHeaders(w.Header(), id, kind)
	w.Header().Set("Content-Length", strconv.FormatInt(result.Size(), 10))
	w.limitUnsent(r)
	w.WriteHeader(http.StatusOK)
	if r.Method == http.MethodHead {
		return nil
	}
	err = copyVerified(pacedWriter{w}, content, result.Size())
	w.Flush() // also before an abort: a client may repeat a request that has got no response at all
	hasClientLeft := errors.Is(err, errUnread) || r.Context().Err() != nil
	if err != nil && !hasClientLeft {
		w.broken = true
		b.o.Log.Warn("the download of a result has broken off", "task_id", id, "error", result.Refusal(ctx, err))
	}
	return nil
}

// typeOfLargeResult is like typeOfResult. It reads the object up to the first byte that is not UTF-8.
func typeOfLargeResult(ctx context.Context, result *api.LargeResult) (string, error) {
	content, err := result.Open(ctx)
	if err != nil {
		return "", err
	}
	defer func() { _ = content.Close() }() // it was only read
	text := transform.NewReader(bufio.NewReaderSize(content, resultPiece), encoding.UTF8Validator)
	_, err = io.CopyN(io.Discard, text, maxTextCheck)
	switch {
	case err == nil, errors.Is(err, io.EOF):
		return textType, nil
	case errors.Is(err, encoding.ErrInvalidUTF8):
		return binaryType, nil
	}
	return "", err
}

// copyVerified copies a content of this size, whose reader reports damage only at its end. The last byte waits for that
// report, so a damaged content never has its full length.
func copyVerified(to io.Writer, content io.Reader, size int64) error {
	buffer := wire.Buffers.Get(resultPiece)
	defer wire.Buffers.Put(buffer)
	if _, err := io.CopyBuffer(to, io.LimitReader(content, size-1), *buffer); err != nil {
		return err
	}
	last, err := io.ReadAll(content)
	if err != nil {
		return err
	}
	_, err = to.Write(last)
	return err
}

// pacedWriter gives the client the full write limit for each write. Its only error is errUnread.
type pacedWriter struct{ w *response }

func (p pacedWriter) Write(data []byte) (int, error) {
	p.w.extend()
	n, err := p.w.Write(data)
	if err != nil {
		return n, errUnread
	}
	return n, nil
}

// undelivered describes why a task that has succeeded can't return its result. url says where the result is, or is
// empty.
func undelivered(id, url string, err error) problem {
	e := toConnect(err)
	return problem{
		Code: e.Code().String(), Reason: reasonOf(e), TaskID: id, ResultURL: url,
		Message: "the task has succeeded, but its result can't be read: " + e.Message(),
	}
}

// writeUndelivered answers with a problem from undelivered. The status is 502 whatever the cause, since clients and
// proxies take a 503 for a task that has not run, and repeat it.
func writeUndelivered(w http.ResponseWriter, p problem) {
	w.Header().Set(taskIDHeader, p.TaskID)
	writeJSON(w, http.StatusBadGateway, p)
}
