package output

import "testing"

func TestSlowestFollower_SeveralReaders_IsTheFollowerFurthestBehind(t *testing.T) {
	at := func(number uint64, follows bool) *Reader {
		return &Reader{req: Request{Follow: follows}, begun: true, scanned: Position{Attempt: 1, Number: number}}
	}
	want := at(5, true)
	st := &stream{readers: map[*Reader]struct{}{at(1, false): {}, want: {}, at(9, true): {}}}
	if got := st.slowestFollower(); got != want {
		t.Errorf("got the reader at %v", got.scanned)
	}
}
