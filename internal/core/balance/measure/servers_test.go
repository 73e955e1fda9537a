package measure

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
	"unsafe"
)

// traffic gives the requests of a function to its servers in turn, ten in a second.
type traffic struct {
	Servers
	now     time.Time
	servers int
	sent    int
}

func trafficOf(servers int) *traffic { return &traffic{now: time.Unix(1e9, 0), servers: servers} }

// send adds the answers to n requests. answer gets the number of a request and of its server.
func (t *traffic) send(n int, answer func(request, server int) Answer) {
	for range n {
		server := t.sent % t.servers
		a := answer(t.sent, server)
		a.WorkerID = fmt.Sprint("w", server)
		t.sent++
		t.now = t.now.Add(100 * time.Millisecond)
		t.Add(t.now, a)
	}
}

// troubles returns a text such as "errors at w0". Errors that name no server are at "".
func (t *traffic) troubles() (text string) {
	for _, e := range t.Errors(t.now) {
		text += fmt.Sprintf("errors at %q", e.WorkerID)
	}
	for _, d := range t.Denials(t.now) {
		text += fmt.Sprintf("denials at %q", d.WorkerID)
	}
	return text
}

func statusIf(is bool, status int) int {
	if is {
		return status
	}
	return 200
}

func allWell(int, int) Answer { return Answer{Status: 200} }

func TestServers_RandomErrors_AreATroubleAtThirtyPercent(t *testing.T) {
	for _, c := range []struct {
		servers, broken int
		share           float64
		want            string
		least           int // of 100 pools
	}{
		{1, 1, 0.3, `errors at ""`, 95},
		{3, 3, 0.3, `errors at ""`, 95},
		{40, 40, 0.3, `errors at ""`, 85},
		{3, 1, 0.3, `errors at "w0"`, 95},
		{40, 1, 0.3, `errors at "w0"`, 95},
		{3, 3, 0.02, "", 100},
		{40, 40, 0.02, "", 100},
	} {
		right := 0
		for seed := range uint64(100) {
			rng, pool := rand.New(rand.NewPCG(seed, 1)), trafficOf(c.servers)
			pool.send(150*c.servers, func(_, server int) Answer {
				return Answer{Status: statusIf(server < c.broken && rng.Float64() < c.share, 500)}
			})
			if pool.troubles() == c.want {
				right++
			}
		}
		if right < c.least {
			t.Errorf("%+v: only %d of 100 pools have that trouble", c, right)
		}
	}
}

func TestServers_Answers_BlameAServerOnlyWithAWitness(t *testing.T) {
	const good, wrong, other = 1, 2, 3
	for name, c := range map[string]struct {
		answer func(request, server int) Answer
		want   string
	}{
		"one server denies all": {func(_, server int) Answer {
			return Answer{Status: statusIf(server == 0, 401), Credentials: good, Request: good}
		}, `denials at "w0"`},
		"one server denies all, and no request repeats": {func(n, server int) Answer {
			return Answer{Status: statusIf(server == 0, 403), Credentials: good, Request: uint64(n)}
		}, `denials at "w0"`},
		"all servers deny":       {func(int, int) Answer { return Answer{Status: 401} }, ""},
		"all servers answer 404": {func(int, int) Answer { return Answer{Status: 404} }, ""},
		"half of the callers have a wrong key": {func(n, _ int) Answer {
			return Answer{Status: statusIf(n%2 == 0, 401), Credentials: uint64(n % 2), Request: uint64(n % 2)}
		}, ""},
		"a wrong key always meets one server": {func(n, server int) Answer {
			if server == 0 {
				return Answer{Status: 401, Credentials: wrong, Request: uint64(n)}
			}
			return Answer{Status: 200, Credentials: good, Request: uint64(n)}
		}, ""},
		"a forbidden URL always meets one server": {func(_, server int) Answer {
			return Answer{Status: statusIf(server == 0, 403), Credentials: good, Request: uint64(server)}
		}, ""},
		"one chat is denied": {func(_, server int) Answer {
			return Answer{Status: statusIf(server == 0, 403), Key: uint64(1 + server), Credentials: good, Request: good}
		}, ""},
		"one chat has errors": {func(n, _ int) Answer {
			return Answer{Status: statusIf(n%2 == 0, 500), Key: uint64(1 + n%2)}
		}, ""},
		"all requests have one key": {func(n, server int) Answer {
			return Answer{Status: statusIf(server == 0 && n%2 == 0, 500), Key: other}
		}, `errors at "w0"`},
	} {
		pool := trafficOf(3)
		for range 300 {
			pool.send(1, c.answer)
			if got := pool.troubles(); got != "" && got != c.want {
				t.Fatalf("%s: after %d requests: %s", name, pool.sent, got)
			}
		}
		if got := pool.troubles(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestServers_Trouble_EndsWithARepairAMinuteOrItsWorker(t *testing.T) {
	for _, status := range []int{401, 500} {
		for name, end := range map[string]func(*traffic){
			"repair": func(pool *traffic) { pool.send(3*cleanAnswers, allWell) },
			"minute": func(pool *traffic) { pool.now = pool.now.Add(time.Minute) },
			"leave":  func(pool *traffic) { pool.Leave("w0") },
		} {
			pool := trafficOf(3)
			pool.send(60, func(_, server int) Answer { return Answer{Status: statusIf(server == 0, status)} })
			before := pool.troubles()
			end(pool)
			if after := pool.troubles(); before == "" || after != "" {
				t.Errorf("%d, %s: the troubles were %q, and are %q", status, name, before, after)
			}
		}
	}
}

func TestServers_DenyOnlyStrangers_NeedsARecentAcceptance(t *testing.T) {
	pool := trafficOf(1)
	answer := func(status int, credentials uint64) bool {
		pool.send(1, func(int, int) Answer { return Answer{Status: status, Credentials: credentials} })
		return pool.DenyOnlyStrangers(pool.now)
	}
	if answer(401, 2) {
		t.Error("servers that have accepted nobody are excused")
	}
	if answer(200, 1); !answer(401, 2) {
		t.Error("a wrong key is blamed on the servers")
	}
	if pool.DenyOnlyStrangers(pool.now.Add(acceptanceLasts)) {
		t.Error("an old acceptance excuses the servers")
	}
	if answer(401, 1) {
		t.Error("servers that deny a key which they have accepted are excused")
	}
}

func TestServers_EndlessWorkers_AreBoundedAndMakeRoom(t *testing.T) {
	var s Servers
	now := time.Unix(1e9, 0)
	for n := range 10 * maxSuspects {
		s.Add(now, Answer{Status: 500, WorkerID: fmt.Sprint(n)})
	}
	if len(s.suspects) != maxSuspects {
		t.Errorf("%d servers have a record", len(s.suspects))
	}
	s.Add(now.Add(time.Minute), Answer{Status: 500, WorkerID: "new"})
	if got := s.Bytes(); got != serversBytes+suspectBytes {
		t.Errorf("a minute later, the records of %v take %d bytes", s.workerIDs(), got)
	}
	const longestID, mapEntry = 128, 64
	if unsafe.Sizeof(s) > serversBytes || unsafe.Sizeof(suspect{})+longestID+mapEntry > suspectBytes {
		t.Errorf("the types take %d and %d bytes, which is more than is counted", unsafe.Sizeof(s), unsafe.Sizeof(suspect{}))
	}
}
