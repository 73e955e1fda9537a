package payloads

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"reparto/internal/blob"
	"reparto/internal/core/task"
)

// quotaStore is a blob store that does not see the uploads of clients, and that has room for so many bytes.
type quotaStore struct {
	blob.Store
	room, probes atomic.Int64
}

var errQuota = errors.New("QuotaExceeded")

func (*quotaStore) Upload(context.Context, blob.Object, string, time.Duration) (blob.Upload, error) {
	return blob.Upload{}, nil
}

func (*quotaStore) Complete(context.Context, blob.Object, string) error { return nil }

func (b *quotaStore) Put(_ context.Context, key string, content io.Reader) (blob.Object, error) {
	size, err := io.Copy(io.Discard, content)
	if err == nil && size > b.room.Load() {
		err = errQuota
	}
	return blob.Object{Key: key, Size: size}, err
}

func (b *quotaStore) Probe(_ context.Context, size int64) error {
	b.probes.Add(1)
	if size > b.room.Load() {
		return errQuota
	}
	return nil
}

// withQuota runs a test in simulated time, beside the probes. Options.Min is 10.
func withQuota(t *testing.T, room int64, test func(*testing.T, *Payloads, *quotaStore)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &quotaStore{}
		b.room.Store(room)
		p := New(b, Options{Min: 10})
		go p.writes.run(t.Context())
		test(t, p, b)
	})
}

func prepare(t *testing.T, p *Payloads, size int64) task.Upload {
	t.Helper()
	u, _, err := p.Upload(t.Context(), Request{TaskID: "t", Object: blob.Object{Size: size}})
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func wantRefusal(t *testing.T, p *Payloads, after time.Duration, want *Refusal) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	if got := p.Refusal(); (got == nil) != (want == nil) || got != nil && *got != *want {
		t.Fatalf("after %v, the refusal is %+v; want %+v", after, got, want)
	}
}

func TestRefusal_UploadToAFullBucketNeverArrives_LastsUntilThereIsRoom(t *testing.T) {
	withQuota(t, 0, func(t *testing.T, p *Payloads, b *quotaStore) {
		prepare(t, p, 100)
		wantRefusal(t, p, uploadGrace, &Refusal{100, errQuota})
		wantRefusal(t, p, time.Hour, &Refusal{10, errQuota})
		b.room.Store(1000)
		wantRefusal(t, p, probePause, nil)
	})
}

func TestRefusal_OneBodyExceedsASmallStore_Lapses(t *testing.T) {
	withQuota(t, 50, func(t *testing.T, p *Payloads, _ *quotaStore) {
		if _, err := p.Put(t.Context(), Request{TaskID: "t"}, strings.NewReader(strings.Repeat("x", 100))); !errors.Is(err, errQuota) {
			t.Fatal(err)
		}
		wantRefusal(t, p, 0, &Refusal{100, errQuota})
		wantRefusal(t, p, sizeLife+probePause, nil)
	})
}

func TestRefusal_ClientsLeaveTheirUploads_IsNoneAndCostsFewProbes(t *testing.T) {
	withQuota(t, 1000, func(t *testing.T, p *Payloads, b *quotaStore) {
		for range 600 {
			prepare(t, p, 100)
			wantRefusal(t, p, 100*time.Millisecond, nil)
		}
		if probes := b.probes.Load(); probes == 0 || probes > 4 {
			t.Errorf("%d probes in a minute", probes)
		}
	})
}

func TestRefusal_UploadsArriveOrTheirSendersAreAtFault_CausesNoProbe(t *testing.T) {
	withQuota(t, 0, func(t *testing.T, p *Payloads, b *quotaStore) {
		if _, err := p.Accept(t.Context(), prepare(t, p, 100), "", "t", time.Time{}); err != nil {
			t.Fatal(err)
		}
		_, hungUp := p.Put(t.Context(), Request{TaskID: "t"}, iotest.ErrReader(io.ErrUnexpectedEOF))
		_, overQuota := p.Put(t.Context(), Request{TaskID: "t", Limit: 1}, strings.NewReader("too much"))
		_, _, tooLarge := p.Upload(t.Context(), Request{TaskID: "t", Object: blob.Object{Size: DefaultMax + 1}})
		wantRefusal(t, p, time.Hour, nil)
		if hungUp == nil || overQuota == nil || tooLarge == nil || b.probes.Load() != 0 {
			t.Errorf("%d probes after the errors %v, %v and %v", b.probes.Load(), hungUp, overQuota, tooLarge)
		}
	})
}
