package httpport

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func openSocket() (s *webSocket, caller net.Conn) {
	conn, caller := net.Pipe()
	return &webSocket{w: &response{limit: time.Minute}, conn: conn}, caller
}

func TestWebSocket_CallerStopsReading_FailsAfterTheWriteLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, caller := openSocket()
		go func() { _, _ = caller.Read(make([]byte, 1)) }()
		if err := s.write([]byte("a")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour) // silence ends nothing
		began := time.Now()
		if err := s.write([]byte("b")); !errors.Is(err, errUnread) || time.Since(began) != time.Minute {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestWebSocket_CallerHasLeft_DiscardsForAWhileAndThenEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, caller := openSocket()
		_ = caller.Close()
		first, second := s.write([]byte("a")), s.write([]byte("b"))
		time.Sleep(closeWait + 1)
		if late := s.write([]byte("c")); first != nil || second != nil || !errors.Is(late, io.EOF) {
			t.Errorf("got %v, %v and %v", first, second, late)
		}
	})
}
