package worker

import (
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"reparto/internal/wire/method"
)

// methodStream collects the headers and trailers of a call. It is its grpc.ServerTransportStream.
type methodStream struct {
	method string

	mu              sync.Mutex
	header, trailer metadata.MD
	headerSent      bool
}

// newMethodStream returns the stream of a call to a method.
func newMethodStream(method string) *methodStream { return &methodStream{method: method} }

// Method returns the method's full name.
func (s *methodStream) Method() string { return s.method }

// SetHeader adds headers.
func (s *methodStream) SetHeader(md metadata.MD) error { return s.addHeader(md, false) }

// SendHeader only closes the headers: they are sent with the response.
func (s *methodStream) SendHeader(md metadata.MD) error { return s.addHeader(md, true) }

func (s *methodStream) addHeader(md metadata.MD, last bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.headerSent {
		return status.Error(codes.Internal, "the headers have already been sent")
	}
	s.header, s.headerSent = metadata.Join(s.header, md), last
	return nil
}

// takeHeader closes the headers, and returns those that End would otherwise have.
func (s *methodStream) takeHeader() metadata.MD {
	s.mu.Lock()
	defer s.mu.Unlock()
	header := s.header
	s.header, s.headerSent = nil, true
	return header
}

// SetTrailer adds trailers.
func (s *methodStream) SetTrailer(md metadata.MD) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trailer = metadata.Join(s.trailer, md)
	return nil
}

// End returns the metadata of the result; nil if there is none.
func (s *methodStream) End() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.headerSent = true
	return method.Encode(method.Encode(nil, method.Header, s.header), method.Trailer, s.trailer)
}
