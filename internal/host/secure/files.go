package secure

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"reparto/internal/host/smallfile"
	"reparto/internal/text/textfile"
)

// files are PEM files that are read again when they change. If a changed file can't be
// used, this is logged once and the old content stays in force. An empty name means no
// file.
//
// Each use checks for changes first, so a new connection never uses content that was
// replaced before it was made.
type files struct {
	cert, key, ca string
	log           *slog.Logger

	mu         sync.Mutex
	lastStamps [3]fileStamp // state of the files when they were last read
	broken     bool         // the files could not be used then
	active     *contents
}

// contents is the content of the files at one time. It is immutable.
type contents struct {
	cert  *tls.Certificate // nil: none
	ca    *x509.CertPool   // nil: none
	count int              // certificates in ca
}

// fileStamp identifies one state of a file. It is empty for a missing file, and for a
// pipe, which can't be read a second time.
type fileStamp struct{ info os.FileInfo }

func stampOf(name string) fileStamp {
	if name == "" {
		return fileStamp{}
	}
	info, err := os.Stat(name)
	if err != nil || !info.Mode().IsRegular() {
		return fileStamp{} // if it should be a file, reading it returns the error
	}
	return fileStamp{info}
}

func (s fileStamp) same(o fileStamp) bool {
	if s.info == nil || o.info == nil {
		return s.info == o.info
	}
	return s.info.ModTime().Equal(o.info.ModTime()) && s.info.Size() == o.info.Size() && os.SameFile(s.info, o.info)
}

// openFiles reads the files. It waits for pipes until ctx ends. The error names the
// file that can't be used.
func openFiles(ctx context.Context, cert, key, ca string, log *slog.Logger) (*files, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	f := &files{cert: cert, key: key, ca: ca, log: log}
	f.lastStamps = f.stamps()
	now, err := f.read(func(name string) ([]byte, error) { return smallfile.Read(ctx, name) })
	if err != nil {
		return nil, err
	}
	f.active = now
	f.logChanges(&contents{}, now)
	smallfile.CheckSecret(log, key)
	smallfile.CheckTrusted(log, ca)
	return f, nil
}

func (f *files) stamps() [3]fileStamp {
	return [3]fileStamp{stampOf(f.cert), stampOf(f.key), stampOf(f.ca)}
}

// current checks the files for changes and returns the content in force.
func (f *files) current() *contents {
	f.mu.Lock()
	defer f.mu.Unlock()
	stamps := f.stamps() // before reading, so that a change during the read is found next time
	if stamps[0].same(f.lastStamps[0]) && stamps[1].same(f.lastStamps[1]) && stamps[2].same(f.lastStamps[2]) {
		return f.active
	}
	f.lastStamps = stamps
	next, err := f.read(smallfile.ReadAgain)
	if err != nil {
		f.broken = true
		f.log.Warn("TLS files have changed and can't be used; what was read before stays in force", "error", err)
		return f.active
	}
	if f.broken { // log it even if the content is the one in force all along
		f.broken = false
		f.log.Info("TLS files can be used again")
	}
	f.logChanges(f.active, next)
	f.active = next
	return next
}

// watch checks for changes every second until ctx ends, so that they are logged without
// waiting for a connection.
func (f *files) watch(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			f.current()
		}
	}
}

// reading is smallfile.ReadAgain or smallfile.Read.
type reading func(name string) ([]byte, error)

func (f *files) read(read reading) (*contents, error) {
	c := &contents{}
	if f.cert != "" {
		pair, err := readPair(read, f.cert, f.key)
		if err != nil {
			return nil, err
		}
		c.cert = pair
	}
	if f.ca != "" {
		var err error
		if c.ca, c.count, err = readPool(read, f.ca); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func readPair(read reading, cert, key string) (*tls.Certificate, error) {
	certPEM, err := read(cert)
	if err != nil {
		return nil, fmt.Errorf("the certificate: %w", err)
	}
	keyPEM, err := read(key)
	if err != nil {
		return nil, fmt.Errorf("the certificate's key: %w", err)
	}
	pair, err := tls.X509KeyPair(withoutMarks(certPEM), withoutMarks(keyPEM))
	if err != nil {
		return nil, fmt.Errorf("the certificate %s with the key %s: %w", cert, key, err)
	}
	return &pair, nil
}

// withoutMarks removes the byte order marks of files that were joined into one. Package pem
// would skip the block behind each.
func withoutMarks(text []byte) []byte {
	return bytes.ReplaceAll(text, []byte(textfile.ByteOrderMark), nil)
}

// readPool reads a file of certificates. Unlike AppendCertsFromPEM, it reports a
// certificate that can't be parsed.
func readPool(read reading, name string) (*x509.CertPool, int, error) {
	text, err := read(name)
	if err != nil {
		return nil, 0, fmt.Errorf("the CA: %w", err)
	}
	pool, n := x509.NewCertPool(), 0
	text = withoutMarks(text)
	for len(bytes.TrimSpace(text)) > 0 {
		block, rest := pem.Decode(text)
		if block == nil {
			break
		}
		text = rest
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, 0, fmt.Errorf("the CA %s, certificate %d: %w", name, n+1, err)
		}
		pool.AddCert(c)
		n++
	}
	if n == 0 {
		return nil, 0, fmt.Errorf("the CA %s: %w", name, errors.New("no certificate in PEM form is in it"))
	}
	return pool, n, nil
}

// logChanges logs the certificate and the CA if they are new.
func (f *files) logChanges(old, next *contents) {
	if c := next.cert; c != nil && (old.cert == nil || !bytes.Equal(c.Leaf.Raw, old.cert.Leaf.Raw)) {
		log := f.log.With("file", f.cert, "subject", c.Leaf.Subject.String(), "serial", fmt.Sprintf("%X", c.Leaf.SerialNumber.Bytes()),
			"names", namesOf(c.Leaf), "until", c.Leaf.NotAfter.UTC())
		switch now := time.Now(); {
		case now.After(c.Leaf.NotAfter):
			log.Warn("certificate in force, but it has expired: peers will refuse it")
		case now.Before(c.Leaf.NotBefore):
			log.Warn("certificate in force, but it is not valid yet: peers will refuse it", "from", c.Leaf.NotBefore.UTC())
		default:
			log.Info("certificate in force")
		}
	}
	if next.ca != nil && (old.ca == nil || !next.ca.Equal(old.ca)) {
		f.log.Info("CA in force", "file", f.ca, "certificates", next.count)
	}
}
