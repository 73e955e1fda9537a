package output

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"reparto/internal/engine/account"
)

// pipedWorker keeps its items until they are acknowledged, as the contract demands.
type pipedWorker struct {
	items []Item
	last  uint64
	acks  int
	// mustWait says that Add has asked for that, at the last item.
	mustWait bool
}

func (w *pipedWorker) AckOutput(_, number uint64) {
	w.acks++
	w.items = slices.DeleteFunc(w.items, func(it Item) bool { return it.Number <= number })
}

func (w *pipedWorker) isFull() bool { return MemoryBytes(w.items) >= 256<<10 }

func (w *pipedWorker) emit(p *Pipe, kind Kind, body []byte) {
	w.last++
	it := Item{Position: Position{Number: w.last}, Kind: kind, Body: body}
	w.items = append(w.items, it)
	w.mustWait = p.Add(w, 1, []Item{it}) != nil
}

func (w *pipedWorker) fill(p *Pipe) {
	for !w.isFull() && p.Err() == nil {
		w.emit(p, Data, make([]byte, MaxItem))
	}
}

func open(t *testing.T, all *Pipes, function string) *Pipe {
	t.Helper()
	p, err := all.Open(Flow{Function: function})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func takeAll(p *Pipe) (pieces [][]byte) {
	for more := true; more; more = p.Sent() {
		pieces = append(pieces, p.Next(0)...)
	}
	return pieces
}

func TestPipe_RandomTurnsAndReconnects_PassesEachPieceOnceAndNeverStalls(t *testing.T) {
	for seed := range uint64(30) {
		r, a := rand.New(rand.NewPCG(seed, 0)), new(account.Account)
		p, w := open(t, NewPipes(a), "f"), &pipedWorker{}
		var emitted, got [][]byte
		for range 2000 {
			switch turn := r.IntN(20); {
			case turn == 0:
				p.Add(w, 1, slices.Clone(w.items))
			case turn < 3:
				batch := p.Next(0)
				if size := len(bytes.Join(batch, nil)); size > MaxItem {
					t.Fatalf("seed %d: a batch has %d bytes", seed, size)
				}
				got = append(got, batch...)
				p.Sent()
			case w.isFull():
				if got = append(got, takeAll(p)...); w.isFull() {
					t.Fatalf("seed %d: the caller has all pieces, and the worker is still blocked", seed)
				}
			case turn < 8:
				w.emit(p, Log, make([]byte, r.IntN(MaxItem)))
			default:
				piece := append([]byte(strconv.Itoa(len(emitted))), make([]byte, r.IntN(1<<r.IntN(14)))...)
				emitted = append(emitted, piece)
				w.emit(p, Data, piece)
			}
			kept := slices.DeleteFunc(slices.Clone(w.items), func(it Item) bool { return it.Kind != Data })
			if len(kept) < len(emitted)-len(got) {
				t.Fatalf("seed %d: a piece was acknowledged before the caller took it", seed)
			}
		}
		p.End(1, w.last)
		if got = append(got, takeAll(p)...); !p.IsWhole() || !slices.EqualFunc(got, emitted, bytes.Equal) {
			t.Fatalf("seed %d: got %d pieces of %d: %v", seed, len(got), len(emitted), p.Err())
		}
		if left := a.Usage().Total(); left != 0 {
			t.Fatalf("seed %d: an empty pipe holds %d bytes", seed, left)
		}
	}
}

func TestPipe_SmallPieces_AreAcknowledgedTogether(t *testing.T) {
	p, w := open(t, NewPipes(nil), "f"), &pipedWorker{}
	for range 100 {
		w.emit(p, Data, []byte("token"))
		takeAll(p)
	}
	if w.acks != 0 {
		t.Errorf("100 tokens got %d acknowledgements", w.acks)
	}
	unacknowledged := slices.Clone(w.items)
	p.Acknowledge()
	p.Acknowledge()
	if w.acks != 1 || len(w.items) != 0 {
		t.Errorf("after %d acknowledgements the worker holds %d items", w.acks, len(w.items))
	}
	reconnected := &pipedWorker{items: slices.Clone(unacknowledged)}
	if p.Add(reconnected, 1, unacknowledged); len(reconnected.items) != 0 || len(p.Next(0)) != 0 {
		t.Errorf("a worker that has missed the acknowledgement still holds %d items", len(reconnected.items))
	}
}

func TestPipe_WorkerBreaksTheContract_IsNotWhole(t *testing.T) {
	for name, c := range map[string]struct {
		act  func(*Pipe, *pipedWorker)
		want error
	}{
		"a gap":                   {func(p *Pipe, w *pipedWorker) { w.last++; w.emit(p, Data, nil) }, ErrGap},
		"a dropped item":          {func(p *Pipe, w *pipedWorker) { w.emit(p, Mark, nil) }, ErrGap},
		"a result with too many":  {func(p *Pipe, w *pipedWorker) { p.End(1, w.last+1) }, ErrGap},
		"a result with too few":   {func(p *Pipe, w *pipedWorker) { p.End(1, w.last-1) }, ErrGap},
		"a result without number": {func(*Pipe, *pipedWorker) {}, nil},
		"no window": {func(p *Pipe, w *pipedWorker) {
			for range 70 {
				w.emit(p, Data, make([]byte, MaxItem))
			}
		}, ErrOverrun},
	} {
		p, w := open(t, NewPipes(nil), "f"), &pipedWorker{}
		w.emit(p, Data, []byte("a"))
		w.emit(p, Data, []byte("b"))
		if c.act(p, w); p.IsWhole() || !errors.Is(p.Err(), c.want) {
			t.Errorf("%s: whole is %t, with %v; want %v", name, p.IsWhole(), p.Err(), c.want)
		}
	}
}

func TestPipe_NextAttempt_NumbersItsItemsAnew(t *testing.T) {
	p, first, second := open(t, NewPipes(nil), "f"), &pipedWorker{}, &pipedWorker{}
	first.emit(p, Log, []byte("a"))
	first.emit(p, Log, []byte("b"))
	p.Next(0)
	p.Add(second, 2, []Item{{Position: Position{Number: 1}, Kind: Data, Body: []byte("piece")}})
	p.Sent() // of the first attempt's lines
	p.End(2, 1)
	if got := takeAll(p); len(got) != 1 || !p.IsWhole() {
		t.Errorf("got %q, %v", got, p.Err())
	}
}
