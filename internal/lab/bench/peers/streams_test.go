package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestPieceTimes_Answers_CountOnlyIfWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(30 * 365 * 24 * time.Hour) // a stamp then has all its digits
		began := time.Now()
		var events []string
		err := makeAnswer(t.Context(), func(piece []byte) error {
			events = append(events, fmt.Sprintf("event: data\ndata: {\"text\":%q}\n\n", piece))
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		var times pieceTimes
		if err := times.read(strings.NewReader(strings.Join(events, "")), began); err != nil {
			t.Fatal(err)
		}
		if times.first[0] != time.Second || times.delays[0] != time.Second || times.delays[39] != pieceInterval {
			t.Errorf("the times are %v", times)
		}
		if times.read(strings.NewReader(strings.Join(events[1:], "")), began) == nil {
			t.Error("an answer without its first piece counts")
		}
	})
}
