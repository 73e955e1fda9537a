package rabbit

import (
	"net"
	"sync"
	"time"
)

// socket is the network connection under the AMQP library. It fails any write that takes
// longer than writeLimit, and joins the writes of a message: the library writes one of more
// than 4 KiB in three parts, and each would cost a system call here and wake RabbitMQ.
type socket struct {
	net.Conn

	mu      sync.Mutex // the library writes heartbeats at any time
	joining bool
	joined  []byte
}

func (s *socket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.joining {
		s.joined = append(s.joined, p...)
		return len(p), nil
	}
	return s.write(p)
}

func (s *socket) write(p []byte) (int, error) {
	if err := s.SetWriteDeadline(time.Now().Add(writeLimit)); err != nil {
		return 0, err
	}
	return s.Conn.Write(p)
}

// join collects all writes until flush.
func (s *socket) join() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.joining = true
}

// flush writes the collected bytes. If that fails it closes the connection, since the
// library assumes that they were written.
func (s *socket) flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.write(s.joined)
	s.joining, s.joined = false, s.joined[:0]
	if err != nil {
		_ = s.Close()
	}
	return err
}
