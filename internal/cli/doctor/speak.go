package doctor

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// http2Answer is the answer to a health check over HTTP/2.
type http2Answer struct {
	settings map[http2.SettingID]uint32
	status   string // the HTTP status
	headers  http.Header
	trailers http.Header
	body     []byte // at most maxPage bytes
	broken   string // how the stream was cut off; empty if it was not
}

// maxPage is the maximum number of bytes read of an answer.
const maxPage = 4 << 10

// checkHTTP2 makes a health check over HTTP/2 without the gRPC library, which hides a
// proxy's headers and error pages.
func (e *examination) checkHTTP2(ctx context.Context) {
	if e.firstConn == nil {
		return
	}
	conn := &recorder{Conn: e.firstConn}
	e.firstConn = nil
	defer func() { _ = conn.Close() }() // the check is over: an error has no consequences
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	s, err := ask(conn, time.Now().Add(e.o.Timeout), e.scheme(), cmp.Or(e.o.ServerName, e.at.authority))
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		e.notHTTP2(ctx, conn.first, err)
		return
	}
	e.http2Answer = s
	e.proxy.recognise(s)
	e.reportHTTP2(s)
	e.reportProxy()
}

func (e *examination) scheme() string {
	if e.o.Credentials != nil {
		return "https"
	}
	return "http"
}

// ask sends the request and reads frames until the answer has ended.
func ask(conn net.Conn, until time.Time, scheme, authority string) (*http2Answer, error) {
	_ = conn.SetDeadline(until) // without a deadline, ctx still closes the connection
	var head, out bytes.Buffer
	names := hpack.NewEncoder(&head)
	for _, h := range [][2]string{
		{":method", "POST"}, {":scheme", scheme}, {":path", healthpb.Health_Check_FullMethodName}, {":authority", authority},
		{"content-type", "application/grpc"}, {"te", "trailers"}, {"user-agent", "grpc-reparto-doctor"},
	} {
		if err := names.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]}); err != nil {
			return nil, err
		}
	}
	out.WriteString(http2.ClientPreface)
	w := http2.NewFramer(&out, nil)
	// These write to memory and only fail for frames that are too large.
	_ = w.WriteSettings(http2.Setting{ID: http2.SettingEnablePush, Val: 0})
	_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: head.Bytes(), EndHeaders: true})
	_ = w.WriteData(1, true, make([]byte, 5)) // an empty message
	if _, err := conn.Write(out.Bytes()); err != nil {
		return nil, err
	}
	return listen(conn)
}

func listen(conn net.Conn) (*http2Answer, error) {
	s := &http2Answer{settings: map[http2.SettingID]uint32{}}
	f := http2.NewFramer(conn, conn)
	f.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	for {
		frame, err := f.ReadFrame()
		if err != nil {
			if len(s.settings) == 0 && s.status == "" {
				return nil, err
			}
			s.broken = oneLine(err.Error())
			if isTimeout(err) {
				s.broken = "it took too long"
			}
			return s, nil
		}
		ended := false
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				_ = frame.ForeachSetting(func(v http2.Setting) error { s.settings[v.ID] = v.Val; return nil })
				err = f.WriteSettingsAck()
			}
		case *http2.MetaHeadersFrame:
			s.head(frame)
			ended = frame.StreamEnded()
		case *http2.DataFrame:
			s.body = append(s.body, frame.Data()[:min(len(frame.Data()), maxPage-len(s.body))]...)
			ended = frame.StreamEnded()
		case *http2.RSTStreamFrame:
			s.broken, ended = "RST_STREAM "+frame.ErrCode.String(), true
		case *http2.GoAwayFrame:
			if frame.ErrCode != http2.ErrCodeNo {
				s.broken, ended = "GOAWAY "+frame.ErrCode.String(), true
			}
		}
		if ended {
			return s, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// head stores headers, and then trailers. An answer without a body has a single frame
// for both.
func (s *http2Answer) head(f *http2.MetaHeadersFrame) {
	h := http.Header{}
	for _, field := range f.RegularFields() {
		h.Add(field.Name, field.Value)
	}
	if s.status != "" {
		s.trailers = h
		return
	}
	s.status, s.headers, s.trailers = f.PseudoValue("status"), h, h
}

// reportHTTP2 adds the finding whether the answer is a complete gRPC answer.
func (e *examination) reportHTTP2(s *http2Answer) {
	f := Finding{Check: "http2", Status: Fail, Values: map[string]any{"http_status": s.status}}
	kind := s.headers.Get("content-type")
	switch {
	case s.status == "":
		f.Said = fmt.Sprintf("HTTP/2 as far as %s, and then no answer: %s", e.proxy.label(), s.broken)
		f.Do = "look whether a balancer runs where the proxy looks for it, and at the logs of both"
	case s.status != "200" || !strings.HasPrefix(kind, "application/grpc"):
		f.Said, f.Do = fmt.Sprintf("HTTP/2 as far as %s, which answers %s", e.proxy.label(), pageOf(s.status, kind, s.body)), e.pageRemedy(s.status)
		e.addFault(fault{kind: badPage, what: s.status})
	case s.trailers.Get("grpc-status") == "":
		f.Said = "the answer has no trailers, so gRPC can't tell how a call ended: " + cmp.Or(s.broken, "something on the way drops them")
		f.Do = "speak HTTP/2 on the other side of the proxy too: HTTP/1.1 there loses them"
		e.addFault(fault{kind: badPage, what: "no trailers"})
	default:
		f.Status, f.Said = OK, "HTTP/2 from end to end, with trailers"
		if most, ok := s.settings[http2.SettingMaxConcurrentStreams]; ok {
			f.Said += fmt.Sprintf("; %d calls at a time on a connection", most)
			f.Values["max_concurrent_streams"] = most
		}
	}
	e.found(f)
}

// pageOf describes an answer that is not a gRPC answer.
func pageOf(status, kind string, body []byte) string {
	if atoi(status) < 100 {
		return "without a status: the request was not in its protocol"
	}
	said := strings.TrimSpace(status + " " + http.StatusText(atoi(status)))
	if kind != "" {
		said += " (" + kind + ")"
	}
	if text := titleOf(body); text != "" {
		said += fmt.Sprintf(": %q", text)
	}
	return said
}

// titleOf returns the first words of a page.
func titleOf(body []byte) string {
	var words strings.Builder
	tag := false
	for _, r := range string(body) {
		switch {
		case r == '<':
			tag = true
			words.WriteByte(' ')
		case r == '>':
			tag = false
		case !tag:
			words.WriteRune(r)
		}
	}
	text := []rune(strings.ToValidUTF8(oneLine(words.String()), "?"))
	return string(text[:min(len(text), 100)])
}

func atoi(s string) (n int) {
	_, _ = fmt.Sscan(s, &n) // 0 if s is not a number
	return n
}

// notHTTP2 finds the protocol that the port speaks instead of HTTP/2.
func (e *examination) notHTTP2(ctx context.Context, first []byte, why error) {
	f := Finding{Check: "http2", Status: Fail, Said: "no HTTP/2: " + oneLine(why.Error()), Do: "check that the port in --balancer is the balancer's gRPC port, or a proxy's that leads there"}
	answer := first
	if len(first) == 0 {
		answer = e.http1Request(ctx)
	}
	switch {
	case bytes.HasPrefix(answer, []byte("HTTP/1.")):
		e.http1Answer(&f, answer)
	case e.o.Credentials == nil && (bytes.HasPrefix(first, []byte{0x15, 3}) || e.speaksTLS(ctx)):
		f.Said, f.Do = "the server there speaks TLS", "give --tls, or --tls-ca FILE with the CA of its certificate"
	case len(answer) > 0:
		f.Said = fmt.Sprintf("the server there speaks neither HTTP/2 nor HTTP/1.1, and begins with %.60q", answer)
		if bytes.ContainsRune(answer, '|') {
			f.Do = "this looks like a port of the text protocol: give the balancer's gRPC port (9090 by default)"
		}
	}
	e.found(f)
}

// http1Answer describes an HTTP/1 answer in the finding.
func (e *examination) http1Answer(f *Finding, answer []byte) {
	said := "HTTP/1.1"
	if r, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(answer)), nil); err == nil {
		body, _ := io.ReadAll(r.Body) // the part that was read
		_ = r.Body.Close()            // the body is in memory and can't fail to close
		said = fmt.Sprintf("%s: %s", r.Proto, pageOf(fmt.Sprint(r.StatusCode), r.Header.Get("content-type"), body))
		e.proxy.recognise(&http2Answer{headers: r.Header, body: body})
	}
	f.Said = fmt.Sprintf("%s answers in %s", e.proxy.label(), said)
	f.Do = "switch on HTTP/2 where clients dial, without an upgrade from HTTP/1.1"
	e.addFault(fault{kind: noHTTP2})
}

// http1Request returns the answer to an HTTP/1.1 request on a new connection.
func (e *examination) http1Request(ctx context.Context) []byte {
	conn, err := e.redial(ctx)
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }() // the check is over: an error has no consequences
	if e.o.Credentials != nil {
		limited, cancel := e.within(ctx)
		defer cancel()
		if conn, _, err = e.o.Credentials.ClientHandshake(limited, cmp.Or(e.o.ServerName, e.at.authority), conn); err != nil {
			return nil
		}
	}
	_ = conn.SetDeadline(time.Now().Add(e.o.Timeout)) // without a deadline, the server's answer or close ends the read
	if _, err := fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", e.at.authority); err != nil {
		return nil
	}
	answer, _ := io.ReadAll(io.LimitReader(conn, maxPage)) // the part that arrived
	return answer
}

// speaksTLS tries a TLS handshake on a port that was dialled without TLS. It sends
// nothing over the connection.
func (e *examination) speaksTLS(ctx context.Context) bool {
	conn, err := e.redial(ctx)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }() // nothing was sent over it
	limited, cancel := e.within(ctx)
	defer cancel()
	return tls.Client(conn, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}}).HandshakeContext(limited) == nil
}

// recorder keeps the first maxPage bytes that were read.
type recorder struct {
	net.Conn
	first []byte
}

func (r *recorder) Read(p []byte) (int, error) {
	n, err := r.Conn.Read(p)
	r.first = append(r.first, p[:min(n, maxPage-len(r.first))]...)
	return n, err
}
