package mail

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/proto"

	"reparto/internal/core/task"
)

// Topic is a question that balancers ask each other, with the types of the question and of its
// answer. Both travel between different versions: only add fields to them.
type Topic[Q, A any] struct {
	Name     string
	encoding Encoding
}

// NewTopic returns the topic of this name.
func NewTopic[Q, A proto.Message](name string) Topic[Q, A] { return Topic[Q, A]{name, protobuf} }

// ReleasedTopic returns a topic that was released with another encoding than protobuf.
func ReleasedTopic[Q, A any](name string, e Encoding) Topic[Q, A] { return Topic[Q, A]{name, e} }

// Reply is the answer of one balancer, or why there is none.
type Reply[A any] struct {
	Balancer string // its name
	Address  string // its gRPC port; empty if it was not asked
	Answer   A
	Err      error // ErrNoAnswer, ErrTooOld, an error of the store, or the text of the handler's error
}

// NameWithAddress returns how people know a balancer whose name another one has too.
func NameWithAddress(name, address string) string { return name + " (" + address + ")" }

// Carrier carries the encoded questions of topics for all balancers. A Box is one.
type Carrier interface {
	Serve(topic string, h Handler)
	AskOthers(ctx context.Context, q Question) []Reply[json.RawMessage]
}

// Serve sets the handler of the topic. The handler may get a question twice, and delays other mail
// while it runs.
func (t Topic[Q, A]) Serve(c Carrier, handle func(context.Context, Q) (A, error)) {
	c.Serve(t.Name, func(ctx context.Context, body json.RawMessage) (json.RawMessage, error) {
		q, err := decode[Q](t.encoding, body)
		if err != nil {
			return nil, fmt.Errorf("it can't read the request: %w", err)
		}
		a, err := handle(ctx, q)
		if err != nil {
			return nil, err
		}
		return encode(t.encoding, a)
	})
}

// Ask asks the holder of a node journal. A question without an answer may still be handled later, also by
// a balancer that adopts the journal.
func (t Topic[Q, A]) Ask(ctx context.Context, b *Box, journal uint32, q Q) (A, error) {
	j := b.Journal(journal)
	j.ID = journal
	r := t.replies(b.ask(ctx, []task.JournalInfo{j}, t.question(q), false))[0]
	return r.Answer, r.Err
}

// AskEach asks the present holders of journals at once, and returns a reply for each.
func (t Topic[Q, A]) AskEach(ctx context.Context, b *Box, journals []task.JournalInfo, q Q) []Reply[A] {
	return t.replies(b.ask(ctx, journals, t.question(q), true))
}

// AskOthers asks all other balancers at once, and returns a reply for each, in the order of their
// names. It does not wait for those that have stopped beating.
func (t Topic[Q, A]) AskOthers(ctx context.Context, c Carrier, q Q) []Reply[A] {
	return t.replies(c.AskOthers(ctx, t.question(q)))
}

func (t Topic[Q, A]) question(q Q) Question {
	body, err := encode(t.encoding, q)
	return Question{t.Name, body, err}
}

func (t Topic[Q, A]) replies(encoded []Reply[json.RawMessage]) []Reply[A] {
	all := make([]Reply[A], len(encoded))
	for i, r := range encoded {
		if all[i] = (Reply[A]{Balancer: r.Balancer, Address: r.Address, Err: r.Err}); r.Err != nil {
			continue
		}
		var err error
		if all[i].Answer, err = decode[A](t.encoding, r.Answer); err != nil {
			all[i].Err = fmt.Errorf("its answer can't be read: %w", err)
		}
	}
	return all
}

// Encoding is the form of a topic's values in an Envelope. All but InlineJSON are strings of base64.
type Encoding int

// The encodings of topics.
const (
	protobuf Encoding = iota
	InlineJSON
	JSON
	Gob
)

func encode(e Encoding, v any) (body []byte, err error) {
	switch e {
	case InlineJSON:
		return json.Marshal(v)
	case JSON:
		body, err = json.Marshal(v)
	case Gob:
		var b bytes.Buffer
		err = gob.NewEncoder(&b).Encode(v)
		body = b.Bytes()
	case protobuf:
		body, err = proto.Marshal(v.(proto.Message))
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(body)
}

func decode[T any](e Encoding, body []byte) (v T, err error) {
	if e != InlineJSON {
		var inner []byte
		if err := json.Unmarshal(body, &inner); err != nil {
			return v, err
		}
		body = inner
	}
	switch e {
	case InlineJSON, JSON:
		err = json.Unmarshal(body, &v)
	case Gob:
		err = gob.NewDecoder(bytes.NewReader(body)).Decode(&v)
	case protobuf:
		m := any(v).(proto.Message).ProtoReflect().New().Interface()
		v, err = m.(T), proto.Unmarshal(body, m)
	}
	return v, err
}
