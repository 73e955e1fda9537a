package pgdial

import (
	"bytes"
	"io"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

func TestAnswerReader_ReadsOfAnySize_FailOnlyACancelledSuccess(t *testing.T) {
	encode := func(m pgproto3.BackendMessage) []byte {
		encoded, err := m.Encode(nil)
		if err != nil {
			t.Fatal(err)
		}
		return encoded
	}
	ready := encode(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	complete := encode(&pgproto3.CommandComplete{CommandTag: []byte("INSERT 0 1")})
	row := encode(&pgproto3.DataRow{Values: [][]byte{slices.Concat(complete, ready)}}) // its value looks like a success
	notification := encode(&pgproto3.NotificationResponse{Channel: "mail"})
	for name, c := range map[string]struct {
		answer     []byte
		cancelling bool
		inserted   []byte
	}{
		"success":           {slices.Concat(row, complete), false, nil},
		"cancelled success": {slices.Concat(complete, row, complete, notification), true, unconfirmedError},
		"cancelled batch":   {slices.Concat(complete, row, encode(&pgproto3.ErrorResponse{Code: "57014"})), true, nil},
		"preparation":       {encode(&pgproto3.ParseComplete{}), true, nil},
	} {
		sent := slices.Concat(c.answer, ready, notification)
		want := slices.Concat(c.answer, c.inserted, ready, notification)
		for size := 1; size <= len(want); size++ {
			r := &answerReader{from: bytes.NewReader(sent), cancelling: new(atomic.Bool)}
			r.cancelling.Store(c.cancelling)
			var got bytes.Buffer
			_, err := io.CopyBuffer(struct{ io.Writer }{&got}, r, make([]byte, size)) // ReadFrom would ignore the size
			if err != nil || !bytes.Equal(got.Bytes(), want) {
				t.Fatalf("%s in reads of %d bytes: got %q, %v; want %q", name, size, got.Bytes(), err, want)
			}
		}
	}
}
