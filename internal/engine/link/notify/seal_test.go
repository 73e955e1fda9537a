package notify

import (
	"errors"
	"strings"
	"testing"
	"time"
)

var noon = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

func pair(t *testing.T, key string) (*sealer, *opener) {
	s, o := &sealer{address: newAddress()}, &opener{}
	o.setKey([]byte(key))
	if err := s.setKey([]byte(key)); err != nil {
		t.Fatal(err)
	}
	return s, o
}

func expectOpen(t *testing.T, o *opener, now time.Time, n notification, want string, wantErr error) {
	t.Helper()
	if _, body, err := o.open(now, n); string(body) != want || !errors.Is(err, wantErr) {
		t.Errorf("got %.20q, %v; want %.20q, %v", body, err, want, wantErr)
	}
}

func TestOpen_NotSealedForThisChannel_IsRefusedAndLeavesNothing(t *testing.T) {
	s, o := pair(t, "key")
	stranger, _ := pair(t, "another key")
	good := s.seal(noon, "c", []byte("task"))[0]
	for _, n := range []notification{
		{"c", ""}, {"c", s.address}, {"c", s.address + "!"}, {"c", good.payload[:len(good.payload)-4]},
		{"d", good.payload}, {"c", stranger.address + good.payload[addressLen:]},
		stranger.seal(noon, "c", []byte("task"))[0],
	} {
		expectOpen(t, o, noon, n, "", errUnsealed)
	}
	if len(o.senders) > 0 {
		t.Errorf("%d senders are recorded", len(o.senders))
	}
	expectOpen(t, o, noon, good, "task", nil)
}

func TestOpen_Replay_IsRefusedAlsoOnceItsSenderIsForgotten(t *testing.T) {
	s, o := pair(t, "key")
	n := s.seal(noon, "c", []byte("task"))[0]
	expectOpen(t, o, noon, n, "task", nil)
	o.setKey([]byte("key")) // as at a new connection
	for after := time.Duration(0); after < 4*maxAge; after += time.Second {
		expectOpen(t, o, noon.Add(after), n, "", errReplayed)
	}
	if len(o.senders) > 0 {
		t.Error("the silent sender is still recorded")
	}
}

func TestOpen_PieceIsMissing_LosesOnlyItsMessage(t *testing.T) {
	for missing := range 3 {
		s, o := pair(t, "key")
		for i, n := range s.seal(noon, "c", []byte(strings.Repeat("x", 3*maxPiece))) {
			switch {
			case i < missing:
				expectOpen(t, o, noon, n, "", nil)
			case i > missing:
				expectOpen(t, o, noon, n, "", errGap)
			}
		}
		expectOpen(t, o, noon, s.seal(noon, "c", []byte("next"))[0], "next", nil)
	}
}
