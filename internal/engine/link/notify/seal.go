package notify

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"maps"
	"strings"
	"time"
)

// A message travels in pieces. The payload of each notification is the sender's address, and then a header and the
// piece, sealed with AES-GCM for its channel and written in base64. Balancers of different releases share this
// format, so another one needs another channelPrefix.
//
// A receiver takes each sender's pieces only with rising numbers, so a replay does nothing. It also refuses pieces
// that are older than maxAge, and can therefore forget the senders that have been silent for longer.

const (
	addressLen = 26
	// maxPiece keeps a payload below NOTIFY's limit of 8,000 bytes.
	maxPiece = 5800
	maxAge   = time.Minute
)

type notification struct{ channel, payload string }

type header struct {
	Number      uint64 // counts the pieces of the sender, from 1
	SentMs      int64  // by the server's clock
	First, Last bool   // within its message
}

var (
	errUnsealed = errors.New("no balancer has sealed the notification")
	errReplayed = errors.New("the notification is old, or was received before")
	errGap      = errors.New("an earlier piece of the message is missing")
)

// newAddress returns a random address that is valid in the name of a channel.
func newAddress() string { return strings.ToLower(rand.Text()[:addressLen]) }

// cipherOf gives each sender a key of its own, since one key is good for only 2^32 random nonces.
func cipherOf(key []byte, address string) (cipher.AEAD, error) {
	own, err := hkdf.Expand(sha256.New, key, address, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(own)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// sealer turns the messages of one sender into notifications. Call setKey first.
type sealer struct {
	address string
	cipher  cipher.AEAD
	pieces  uint64
}

func (s *sealer) setKey(key []byte) (err error) {
	s.cipher, err = cipherOf(key, s.address)
	return err
}

func (s *sealer) seal(now time.Time, channel string, body []byte) (all []notification) {
	for from := 0; from < len(body); from += maxPiece {
		to := min(from+maxPiece, len(body))
		s.pieces++
		h := header{Number: s.pieces, SentMs: now.UnixMilli(), First: from == 0, Last: to == len(body)}
		plain, _ := binary.Append(nil, binary.BigEndian, h) // never fails for a type of a fixed size
		sealed := s.cipher.Seal(nil, nil, append(plain, body[from:to]...), []byte(channel))
		all = append(all, notification{channel, s.address + base64.StdEncoding.EncodeToString(sealed)})
	}
	return all
}

// opener turns notifications into messages. Call setKey first.
type opener struct {
	key     []byte
	senders map[string]*sender // by address
	swept   time.Time          // when silent senders were last forgotten
}

type sender struct {
	cipher  cipher.AEAD
	latest  header // of the last piece that was accepted
	partial []byte // the pieces so far of an unfinished message; nil if there is none
}

func (o *opener) setKey(key []byte) {
	if !bytes.Equal(key, o.key) {
		o.key, o.senders = key, map[string]*sender{}
	}
}

// open returns the message that a notification completes. body is nil if further pieces follow.
func (o *opener) open(now time.Time, n notification) (from string, body []byte, err error) {
	o.forgetSilent(now)
	if len(n.payload) < addressLen {
		return "", nil, errUnsealed
	}
	from = strings.Clone(n.payload[:addressLen])
	s, err := o.senderAt(from)
	if err != nil {
		return "", nil, err
	}
	h, piece, err := s.unseal(n)
	if err != nil {
		return "", nil, errUnsealed
	}
	if h.Number <= s.latest.Number || h.age(now) > maxAge {
		return "", nil, errReplayed
	}
	o.senders[from] = s
	body, err = s.join(h, piece)
	return from, body, err
}

// senderAt returns the known sender of an address, or else a new one that is not recorded yet.
func (o *opener) senderAt(address string) (*sender, error) {
	if s := o.senders[address]; s != nil {
		return s, nil
	}
	c, err := cipherOf(o.key, address)
	return &sender{cipher: c}, err
}

// forgetSilent removes the senders that have been silent for twice maxAge. Once would not be enough, since the estimate
// of the server's clock may go back a little.
func (o *opener) forgetSilent(now time.Time) {
	if now.Sub(o.swept) >= maxAge {
		o.swept = now
		maps.DeleteFunc(o.senders, func(_ string, s *sender) bool { return s.latest.age(now) > 2*maxAge })
	}
}

func (h header) age(now time.Time) time.Duration { return now.Sub(time.UnixMilli(h.SentMs)) }

func (s *sender) unseal(n notification) (h header, piece []byte, err error) {
	sealed, err := base64.StdEncoding.DecodeString(n.payload[addressLen:])
	if err != nil {
		return h, nil, err
	}
	plain, err := s.cipher.Open(nil, nil, sealed, []byte(n.channel))
	if err != nil {
		return h, nil, err
	}
	size, err := binary.Decode(plain, binary.BigEndian, &h)
	return h, plain[size:], err
}

// join adds a piece to its message, and returns the message once it is whole.
func (s *sender) join(h header, piece []byte) ([]byte, error) {
	body := s.partial
	follows := body != nil && h.Number == s.latest.Number+1
	s.latest, s.partial = h, nil
	switch {
	case h.First:
		body = piece
	case follows:
		body = append(body, piece...)
	default:
		return nil, errGap
	}
	if !h.Last {
		s.partial = body
		return nil, nil
	}
	return body, nil
}
