package ring

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"reparto/internal/core/task"
)

// takeTurns takes n turns and returns the names of the members that had them.
func takeTurns(r *Ring[string], n int) string {
	var names []string
	for range n {
		ses := r.Next(Request{})
		if ses == nil {
			names = append(names, "-")
			continue
		}
		names = append(names, *ses)
		r.Advance(slices.IndexFunc(r.places, func(p place[string]) bool { return p.session == ses }), Kind{})
	}
	return strings.Join(names, " ")
}

// ringOf returns a ring with a free member for each name, at the positions 0, 1, 2, …
func ringOf(names string) *Ring[string] {
	r := &Ring[string]{}
	for _, name := range strings.Fields(names) {
		r.SetFree(r.Join(named(name), Member{}), true, true)
	}
	return r
}

func named(name string) *string { return &name }

func TestRing_AllFree_AlternatesMembers(t *testing.T) {
	for _, c := range []struct{ name, members, want string }{
		{"none", "", "- -"},
		{"one", "a", "a a a"},
		{"several", "a b c", "a b c a b c a"},
	} {
		if got := takeTurns(ringOf(c.members), len(strings.Fields(c.want))); got != c.want {
			t.Errorf("%s: dealt %s, want %s", c.name, got, c.want)
		}
	}
}

// Each case begins when c, the third of five members, has the turn.
func TestRing_ChangesDuringRound_KeepTurns(t *testing.T) {
	free := func(positions string, free bool) func(*Ring[string]) {
		return func(r *Ring[string]) {
			for _, p := range positions {
				r.SetFree(int(p-'a'), free, true)
			}
		}
	}
	leave := func(positions string) func(*Ring[string]) {
		return func(r *Ring[string]) {
			for _, p := range positions {
				r.Leave(int(p - 'a'))
			}
		}
	}
	join := func(names string) func(*Ring[string]) {
		return func(r *Ring[string]) {
			for _, name := range strings.Fields(names) {
				r.SetFree(r.Join(named(name), Member{}), true, true)
			}
		}
	}
	for _, c := range []struct {
		name string
		then []func(*Ring[string])
		want string
	}{
		{"nothing", nil, "c d e a b c"},
		{"one leaves before the turn", []func(*Ring[string]){leave("a")}, "c d e b c"},
		{"the one whose turn it is leaves", []func(*Ring[string]){leave("c")}, "d e a b d"},
		{"one leaves after the turn", []func(*Ring[string]){leave("d")}, "c e a b c"},
		{"the last leaves", []func(*Ring[string]){leave("e")}, "c d a b c"},
		{"all but one leave", []func(*Ring[string]){leave("abde")}, "c c"},
		{"all leave", []func(*Ring[string]){leave("abcde")}, "-"},
		{"all leave and others come", []func(*Ring[string]){leave("abcde"), join("v w")}, "w v w"},
		{"one joins at the end", []func(*Ring[string]){join("f")}, "c d e f a b c"},
		{"one joins where one left before the turn", []func(*Ring[string]){leave("a"), join("f")}, "c d e f b c"},
		{"one joins where one left after the turn", []func(*Ring[string]){leave("d"), join("f")}, "c f e a b c"},
		{"the one whose turn it is is full", []func(*Ring[string]){free("c", false)}, "d e a b d"},
		{"all are full", []func(*Ring[string]){free("abcde", false)}, "- -"},
		{"all are full, then one is free", []func(*Ring[string]){free("abcde", false), free("b", true)}, "b b"},
		{"all before the turn are full", []func(*Ring[string]){free("ab", false)}, "c d e c"},
		{"all after the turn are full", []func(*Ring[string]){free("cde", false)}, "a b a"},
	} {
		r := ringOf("a b c d e")
		takeTurns(r, 2)
		for _, f := range c.then {
			f(r)
		}
		if got := takeTurns(r, len(strings.Fields(c.want))); got != c.want {
			t.Errorf("%s: dealt %s, want %s", c.name, got, c.want)
		}
	}
}

// next does not move the turn.
func TestRing_Next_DoesNotAdvance(t *testing.T) {
	r := ringOf("a b")
	for range 2 {
		if got := *r.Next(Request{}); got != "a" {
			t.Errorf("the turn moved on by itself, to %s", got)
		}
	}
}

// A ring behaves like a plain list of positions that is searched one by one.
func FuzzRing(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x03\x03\x01\x03\x02\x03"))
	f.Add(slices.Repeat([]byte{0, 3, 7, 11, 2, 0, 1, 3}, 60))
	many := slices.Repeat([]byte{0}, 3*64+5) // members for more than one word
	f.Add(append(many, slices.Repeat([]byte{3, 3, 2, 41, 3, 1, 77, 3}, 50)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		fuzzRing(t, func() (byte, bool) {
			if len(data) == 0 {
				return 0, false
			}
			b := data[0]
			data = data[1:]
			return b, true
		})
	})
}

func fuzzRing(t *testing.T, read func() (byte, bool)) {
	type member struct {
		ses  *string
		free bool
	}
	var r Ring[string]
	var model []*member // by position; nil if unused
	cursor, here := 0, 0
	joins := 0
	for {
		op, ok := read()
		if !ok {
			break
		}
		arg, _ := read()
		pos := (int(arg) + 256*int(op/4)) % max(len(model), 1)
		switch op % 4 {
		case 0:
			ses := named(fmt.Sprint(joins))
			at := r.Join(ses, Member{})
			r.SetFree(at, arg%5 > 0, true)
			if at == len(model) {
				model = append(model, nil)
			}
			if at > len(model)-1 || model[at] != nil {
				t.Fatalf("a member joined at %d, where one is", at)
			}
			model[at] = &member{ses, arg%5 > 0}
			joins++
			here++
		case 1:
			if pos < len(model) && model[pos] != nil {
				r.Leave(pos)
				model[pos] = nil
				here--
			}
		case 2:
			if pos < len(model) && model[pos] != nil {
				model[pos].free = arg%2 == 0
				r.SetFree(pos, arg%2 == 0, true)
			}
		case 3:
			want := -1
			for i := range model {
				if at := (cursor + i) % len(model); model[at] != nil && model[at].free {
					want = at
					break
				}
			}
			got := r.Next(Request{})
			if (got == nil) != (want < 0) || got != nil && got != model[want].ses {
				t.Fatalf("the turn at %d of %d is %v's, want position %d", cursor, len(model), got, want)
			}
			if want >= 0 && arg%4 > 0 {
				r.Advance(want, Kind{})
				cursor = (want + 1) % len(model)
			}
		}
	}
	if err := r.Check(); err != nil || r.Len() != here {
		t.Fatalf("the ring has %d members, want %d; %v", r.Len(), here, err)
	}
}

func TestRing_ThousandsOfMembers(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	n := 0
	fuzzRing(t, func() (byte, bool) {
		n++
		if n < 2*5000 {
			return byte(4 * rng.IntN(64) * (n % 2)), true // join
		}
		return byte(rng.IntN(256)), n < 60_000
	})
}

// A bitmap behaves like a map, also at the sizes at which a level is added or a word is
// full.
func FuzzBitmap(f *testing.F) {
	f.Add(uint32(1), []byte{0, 0, 0})
	f.Add(uint32(64), []byte("\x00\x3f\x01\x3f\x02\x00"))
	f.Add(uint32(65), []byte("\x00\x40\x02\x01\x01\x40\x02\x00"))
	f.Add(uint32(4097), []byte("\x40\x00\x02\x00\x00\x01"))
	f.Add(uint32(20_000), []byte("\x0f\xf0\x33\x44\x55\x66\x77\x88"))
	f.Fuzz(func(t *testing.T, size uint32, data []byte) {
		n := int(size%20_000) + 1
		var b bitmap
		grown := 0
		set := map[int]bool{}
		for ; len(data) >= 3; data = data[3:] {
			for range 1 + int(data[0])*n/1000 { // grow in steps, as sessions join
				if grown < n {
					grown++
					b.grow(grown)
				}
			}
			i := (int(data[1])<<8 | int(data[2])) % grown
			switch data[0] % 3 {
			case 0:
				b.set(i)
				set[i] = true
			case 1:
				b.clear(i)
				delete(set, i)
			}
			checkBitmap(t, &b, set, i, grown)
		}
	})
}

func TestBitmap_ThousandsOfMembers(t *testing.T) {
	for _, n := range []int{1, 63, 64, 65, 4095, 4096, 4097, 10_000} {
		rng := rand.New(rand.NewPCG(uint64(n), 1))
		var b bitmap
		set := map[int]bool{}
		for i := range n {
			b.grow(i + 1)
			if rng.IntN(3) == 0 {
				b.set(i)
				set[i] = true
			}
		}
		for i := range 2000 {
			k := rng.IntN(n)
			if rng.IntN(1+i/200) == 0 { // fewer and fewer members
				b.set(k)
				set[k] = true
			} else {
				b.clear(k)
				delete(set, k)
			}
			if i%20 == 0 {
				checkBitmap(t, &b, set, rng.IntN(n), n)
			}
		}
		for k := range set {
			b.clear(k)
		}
		checkBitmap(t, &b, nil, 0, n)
	}
}

func checkBitmap(t *testing.T, b *bitmap, set map[int]bool, from, size int) {
	t.Helper()
	want := -1
	for i := from; i < size && want < 0; i++ {
		if set[i] {
			want = i
		}
	}
	if got := b.next(from); got != want {
		t.Fatalf("of %d, the next from %d on is %d, want %d", size, from, got, want)
	}
	if b.has(from) != set[from] {
		t.Fatalf("of %d, %d is set: %v, want %v", size, from, b.has(from), set[from])
	}
	if got := b.next(size); got != -1 {
		t.Fatalf("beyond the last of %d there is %d", size, got)
	}
}

func TestRing_BigTasksAndSuspects_GoOnlyToMembersThatTakeThem(t *testing.T) {
	var r Ring[string]
	r.SetFree(r.Join(named("small"), Member{Capacity: NewCapacity(8, Features{Inputs: true, Saves: true})}), true, true)
	r.SetFree(r.Join(named("large"), Member{Capacity: NewCapacity(80, Features{Inputs: true, Saves: true})}), true, false)
	r.SetFree(r.Join(named("peer"), Member{Remote: true}), true, true)
	for _, c := range []struct {
		size    int32
		suspect bool
		want    string
	}{{9, false, "large"}, {81, false, ""}, {9, true, ""}, {8, true, "small"}} {
		got, tk := "", &task.Task{}
		if ses := r.Next(NewRequest(tk, c.size, Kind{Big: r.Classify(tk, c.size), Suspect: c.suspect}, "")); ses != nil {
			got = *ses
		}
		if got != c.want {
			t.Errorf("%+v goes to %q", c, got)
		}
	}
	if err := r.Check(); err != nil {
		t.Error(err)
	}
}

func TestCheck_DamagedRing_IsNoticed(t *testing.T) {
	for name, damage := range map[string]func(*Ring[string]){
		"a hole has a turn":               func(r *Ring[string]) { r.Leave(0); r.free.set(0) },
		"a count of text workers is off":  func(r *Ring[string]) { r.counts.text++ },
		"a count of peers is off":         func(r *Ring[string]) { r.counts.activeRemotes = 0 },
		"a count of limits is off":        func(r *Ring[string]) { r.byLimit = map[int]int{5: 1} },
		"a member has no turn for big":    func(r *Ring[string]) { r.limit = 1 },
		"a peer has the turn of a worker": func(r *Ring[string]) { r.free.set(1) },
	} {
		r := ringOf("a")
		r.SetFree(r.Join(named("peer"), Member{Remote: true}), true, true)
		if err := r.Check(); err != nil {
			t.Fatal(err)
		}
		damage(r)
		if r.Check() == nil {
			t.Errorf("%s, and Check saw nothing", name)
		}
	}
}
