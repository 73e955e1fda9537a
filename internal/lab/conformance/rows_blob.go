package conformance

import (
	"bytes"
	"crypto/sha256"
	"io"
	"net"
	"net/http"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var blobRows = []Row{
	{"blob/payload-by-reference", "The worker downloads a payload. If it is missing or damaged, the answer is BLOB_MISSING with `retry`. " +
		"If the session ends meanwhile, the task is given back.", may, func(x *scene) {
		s, tasks := x.worker(script.Worker{}), x.tasks(3, quick)
		equal(x, "register.blobs", s.register.Blobs, true)
		payload := tasks[0].Payload
		url := x.blobStore(func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case "/intact":
				http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(payload))
			case "/damaged":
				http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(bytes.ReplaceAll(payload, []byte("ok"), []byte("no"))))
			default:
				http.NotFound(w, r)
			}
		})
		sum := sha256.Sum256(payload)
		for i, path := range []string{"/intact", "/damaged", "/missing"} {
			tasks[i].Payload = nil
			tasks[i].PayloadDownload = &pb.Download{Url: url + path, Headers: blobSignature, SizeBytes: int64(len(payload)), Sha256: sum[:]}
		}
		s.assign(tasks...)
		s.succeeded(tasks[0])
		for _, t := range tasks[1:] {
			equal(x, "retry", s.failed(t, reason.BlobMissing).Retry, true)
		}
		s.endDuringDownload()
	}},
	{"blob/result-by-reference", "The worker uploads a large result, completes the upload, and answers with `result_ref`.", may, func(x *scene) {
		const size = 5000
		x.start(script.Worker{})
		s, t := x.registration(), x.task(script.Action{Do: "big", N: size})
		s.ack.Limits.MinBlobBytes, t.UploadResult = size, true
		s.accept().uploadsResult(t, size)
	}},
	{"blob/result-above-limit", "With `upload_result_above_bytes`, the worker uploads only a larger result, " +
		"whatever `min_blob_bytes` is.", may, func(x *scene) {
		const limit = 5000
		x.start(script.Worker{})
		for _, minBlob := range []int64{limit / 2, limit * 2} {
			s := x.registration()
			s.ack.Limits.MinBlobBytes = minBlob
			fits, exceeds := x.task(script.Action{Do: "big", N: limit}), x.task(script.Action{Do: "big", N: limit + 1})
			fits.UploadResultAboveBytes, exceeds.UploadResultAboveBytes = limit, limit
			s.accept().assign(fits)
			equal(x, "bytes in the result", len(s.result(fits).Result), limit)
			s.uploadsResult(exceeds, limit+1)
			x.cut()
		}
	}},
}

// uploadsResult assigns t, whose action is "big" with this size, and checks that the worker uploads the result.
func (s *session) uploadsResult(t *pb.AssignTask, size int64) {
	x := s.x
	var stored []byte
	url := x.blobStore(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil && r.Method == http.MethodPut {
			x.post(func() { stored = body })
		}
	})
	s.assign(t)
	upload := next(x, "PrepareUpload", &x.balancer.uploads)
	q, sum := upload.request, sha256.Sum256(bytes.Repeat([]byte("x"), int(size)))
	x.check(q.Result && q.TaskId == t.TaskId && q.Function == function && q.SizeBytes == size && bytes.Equal(q.Sha256, sum[:]),
		"PrepareUpload does not describe the result: {%v}", q)
	upload.send(&pb.PrepareUploadResponse{Ref: "ref", TaskId: t.TaskId, Parts: []*pb.UploadPart{
		{Url: url + "/result", Headers: blobSignature, SizeBytes: size, ExpireTime: timestamppb.New(time.Now().Add(time.Hour))},
	}})
	completion := next(x, "CompleteUpload", &x.balancer.completions)
	equal(x, "the completed ref", completion.request.Ref, "ref")
	x.check(sha256.Sum256(stored) == sum, "the store has %d bytes that are not the result", len(stored))
	completion.send(&pb.CompleteUploadResponse{})
	equal(x, "result_ref", s.result(t).ResultRef, "ref")
}

// blobStore starts an HTTP server and returns its URL.
func (x *scene) blobStore(serve http.HandlerFunc) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	x.ok(err)
	server := signedBlobServer(serve)
	x.running.Go(func() { _ = server.Serve(l) }) // it ends by Close
	x.cleanup(func() { _ = server.Close() })
	return "http://" + l.Addr().String()
}

// endDuringDownload cuts the session while a payload is on its way, and checks that its handler never begins.
func (s *session) endDuringDownload() {
	x := s.x
	t := x.task(quick)
	payload, asked, reconnected := t.Payload, false, make(chan struct{})
	url := x.blobStore(func(w http.ResponseWriter, r *http.Request) {
		x.post(func() { asked = true })
		select {
		case <-reconnected:
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(payload))
		case <-r.Context().Done():
		}
	})
	sum := sha256.Sum256(payload)
	t.Payload = nil
	t.PayloadDownload = &pb.Download{Url: url, Headers: blobSignature, SizeBytes: int64(len(payload)), Sha256: sum[:]}
	s.assign(t)
	s.until("the download", func() bool { return asked })
	x.cut()
	second := x.registration().accept()
	close(reconnected)
	second.neverBegan(t)
}
