// Package gearman implements the part of gearman's binary protocol that the comparison
// needs: foreground tasks of a client, and workers that request them.
//
//	conn, err := gearman.Dial(ctx, address)
//	conn.Put(gearman.CanDo, []byte("echo"))
//	err = conn.Flush()
//	packet, err := conn.Next()
package gearman

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
)

// Kind is the type of a packet.
type Kind uint32

const (
	CanDo        Kind = 1
	PreSleep     Kind = 4
	Noop         Kind = 6
	SubmitJob    Kind = 7
	JobCreated   Kind = 8
	GrabJob      Kind = 9
	NoJob        Kind = 10
	JobAssign    Kind = 11
	WorkComplete Kind = 13
	WorkFail     Kind = 14
	Error        Kind = 19
)

const (
	headerSize = 12
	maxBody    = 64 << 20 // a longer packet is invalid
	buffered   = 64 << 10
)

// Packet is a packet from a server.
type Packet struct {
	Kind Kind
	Body []byte
}

// Args splits the body into n arguments. The last one is the rest of the body and may
// contain zero bytes.
func (p Packet) Args(n int) ([][]byte, error) {
	args := bytes.SplitN(p.Body, []byte{0}, n)
	if len(args) != n {
		return nil, fmt.Errorf("packet of kind %d has %d arguments, not %d", p.Kind, len(args), n)
	}
	return args, nil
}

// Append appends a request to b. Only the last argument may contain zero bytes.
func Append(b []byte, k Kind, args ...[]byte) []byte {
	size := max(len(args)-1, 0)
	for _, a := range args {
		size += len(a)
	}
	b = append(b, "\x00REQ"...)
	b = binary.BigEndian.AppendUint32(b, uint32(k))
	b = binary.BigEndian.AppendUint32(b, uint32(size))
	for i, a := range args {
		if i > 0 {
			b = append(b, 0)
		}
		b = append(b, a...)
	}
	return b
}

// Read reads one packet from a server. The caller owns its body.
func Read(r io.Reader) (Packet, error) {
	var h [headerSize]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return Packet{}, err
	}
	if string(h[:4]) != "\x00RES" {
		return Packet{}, fmt.Errorf("no packet begins with %q", h[:4])
	}
	size := binary.BigEndian.Uint32(h[8:])
	if size > maxBody {
		return Packet{}, fmt.Errorf("a packet of %d bytes", size)
	}
	p := Packet{Kind: Kind(binary.BigEndian.Uint32(h[4:])), Body: make([]byte, size)}
	if _, err := io.ReadFull(r, p.Body); err != nil {
		return Packet{}, noEOF(err)
	}
	if p.Kind == Error {
		return p, fmt.Errorf("gearmand: %q", p.Body)
	}
	return p, nil
}

// noEOF converts the end of input within a packet to an error.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Conn is a connection to a server. One goroutine may call Put and Flush while another
// one calls Next.
type Conn struct {
	net.Conn
	in      *bufio.Reader
	out     *bufio.Writer
	scratch []byte
}

// Dial connects to a server. The caller must close the connection.
func Dial(ctx context.Context, address string) (*Conn, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return NewConn(c), nil
}

// NewConn returns a Conn that uses an existing connection.
func NewConn(c net.Conn) *Conn {
	return &Conn{Conn: c, in: bufio.NewReaderSize(c, buffered), out: bufio.NewWriterSize(c, buffered)}
}

// Put adds a request to the data that the next Flush sends. Flush also returns any
// error of Put.
func (c *Conn) Put(k Kind, args ...[]byte) {
	c.scratch = Append(c.scratch[:0], k, args...)
	_, _ = c.out.Write(c.scratch)
}

// Flush sends all pending requests.
func (c *Conn) Flush() error { return c.out.Flush() }

// Next blocks until the next packet arrives.
func (c *Conn) Next() (Packet, error) { return Read(c.in) }

// Pending reports whether more data has already been received.
func (c *Conn) Pending() bool { return c.in.Buffered() > 0 }
