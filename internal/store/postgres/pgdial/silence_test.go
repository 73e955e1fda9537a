package pgdial

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A script says what happens to a statement, with one of these letters for each period of Server.Patience. After the
// last letter, the statement's connection is silent, and checks find its session idle.
const (
	scriptWorking     = 'w' // a check finds the session busy
	scriptRefused     = 'r' // the server refuses the connection of a check
	scriptUnreachable = 'u' // a check can't reach the server
	scriptNotice      = 'n' // the statement sends a notice, so no check is due
	scriptEnd         = '.' // the statement succeeds
)

// scriptedServer is a PostgreSQL in simulated time. It takes the text of each statement as a script, and all
// connections but the first as checks.
type scriptedServer struct {
	ctx      context.Context
	sessions sync.WaitGroup

	mu     sync.Mutex
	dials  int
	period rune // the current letter of the script, or 0
}

func startScriptedServer(t *testing.T) Server {
	s := &scriptedServer{ctx: t.Context()}
	t.Cleanup(s.sessions.Wait)
	config, err := pgxpool.ParseConfig("postgres://user@127.0.0.1/db?sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	config.ConnConfig.DialFunc = s.dial
	config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec
	v, err := OfPool(config)
	if err != nil {
		t.Fatal(err)
	}
	v.ReadOnly = true // saves the query that follows a login
	return v
}

func (s *scriptedServer) dial(context.Context, string, string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dials++
	period, isCheck := s.period, s.dials > 1
	if period == scriptUnreachable || s.ctx.Err() != nil {
		return nil, &net.OpError{Op: "dial", Err: errors.New("no route to host")}
	}
	client, server := net.Pipe()
	context.AfterFunc(s.ctx, func() { _ = server.Close() })
	s.sessions.Go(func() {
		defer server.Close()
		b := pgproto3.NewBackend(server, server)
		if acceptLogin(b, period) {
			s.serve(b, period, isCheck)
		}
	})
	return client, nil
}

func acceptLogin(b *pgproto3.Backend, period rune) bool {
	first, _ := b.ReceiveStartupMessage()
	if _, isLogin := first.(*pgproto3.StartupMessage); !isLogin {
		return false
	}
	if period == scriptRefused {
		b.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "53300", Message: "sorry, too many clients already"})
		_ = b.Flush()
		return false
	}
	b.Send(&pgproto3.AuthenticationOk{})
	b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
	return b.Flush() == nil
}

// serve answers each query with one row, which says whether the period is one of work.
func (s *scriptedServer) serve(b *pgproto3.Backend, period rune, isCheck bool) {
	works := []byte("f")
	if period == scriptWorking {
		works = []byte("t")
	}
	var queries []string
	for {
		m, err := b.Receive()
		if err != nil {
			return
		}
		switch m := m.(type) {
		case *pgproto3.Terminate:
			return
		case *pgproto3.Parse:
			queries = append(queries, m.Query)
		case *pgproto3.Sync:
			if !isCheck && !s.play(b, queries[0]) {
				continue
			}
			for range queries {
				b.Send(&pgproto3.ParseComplete{})
				b.Send(&pgproto3.BindComplete{})
				b.Send(&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{DataTypeOID: pgtype.BoolOID}}})
				b.Send(&pgproto3.DataRow{Values: [][]byte{works}})
				b.Send(&pgproto3.CommandComplete{CommandTag: []byte("SELECT 1")})
			}
			queries = nil
			b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
			_ = b.Flush() // the next Receive fails too
		}
	}
}

// play follows a script, and reports whether the statement succeeds. Each letter takes effect just before a check is
// due, so that the two never coincide.
func (s *scriptedServer) play(b *pgproto3.Backend, script string) bool {
	for _, letter := range script + "\x00" {
		select {
		case <-time.After(defaultPatience - time.Millisecond):
		case <-s.ctx.Done():
			return false
		}
		s.mu.Lock()
		s.period = letter
		s.mu.Unlock()
		switch letter {
		case scriptEnd:
			return true
		case scriptNotice:
			b.Send(&pgproto3.NoticeResponse{Severity: "NOTICE", Message: "still working"})
			_ = b.Flush()
		}
	}
	return false
}

// connectScripted returns a guarded connection to a scriptedServer, and the context for its statements.
func connectScripted(t *testing.T, kind string) (context.Context, *pgx.Conn) {
	v, ctx := startScriptedServer(t), t.Context()
	connect := v.Connect
	if kind != "Connect" {
		config, err := v.Config(ctx)
		if err != nil {
			t.Fatal(err)
		}
		v.Guard(config, 0, nil)
		connect = func(ctx context.Context) (*pgx.Conn, error) { return pgx.ConnectConfig(ctx, config) }
	}
	conn, err := connect(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if kind == "Long" {
		ctx = Long(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	t.Cleanup(cancel)
	return ctx, conn
}

// wantSilentAt runs scripts on one connection, as queries and as batches. The last script must fail at the check that
// ends the given period, and all others must succeed.
func wantSilentAt(t *testing.T, kind string, period int, scripts ...string) {
	for form, run := range map[string]func(context.Context, *pgx.Conn, string) error{
		"query": func(ctx context.Context, conn *pgx.Conn, script string) error {
			return conn.QueryRow(ctx, script).Scan(new(bool))
		},
		"batch": func(ctx context.Context, conn *pgx.Conn, script string) error {
			var b pgx.Batch
			b.Queue(script)
			return conn.SendBatch(ctx, &b).Close()
		},
	} {
		t.Run(kind+"/"+form+"/"+strings.Join(scripts, ""), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, conn := connectScripted(t, kind)
				last := len(scripts) - 1
				for _, script := range scripts[:last] {
					if err := run(ctx, conn, script); err != nil {
						t.Fatalf("%s: %v", script, err)
					}
				}
				began := time.Now()
				err := run(ctx, conn, scripts[last])
				took, want := time.Since(began).Round(time.Second), time.Duration(period)*defaultPatience+transitTime
				if !errors.Is(err, ErrSilent) || took != want {
					t.Errorf("got %v after %v, want ErrSilent after %v", err, took, want)
				}
				if !conn.IsClosed() {
					t.Error("the connection is still open")
				}
			})
		})
	}
}

func TestGuard_SilenceAfterSignsOfLife_FailsAtTheNextCheck(t *testing.T) {
	for _, kind := range []string{"ordinary", "Long", "Connect"} {
		for _, script := range []string{"w", "ww", "www", strings.Repeat("w", 2*longLooks), "n", "wnnwn"} {
			wantSilentAt(t, kind, len(script)+1, script)
		}
	}
}

func TestGuard_ThirdSlowStatementOfAConnection_IsCheckedToo(t *testing.T) {
	wantSilentAt(t, "ordinary", 3, "ww.", "www.", "ww")
}

func TestGuard_LaterCheckFails_OnlyALongStatementKeepsWaiting(t *testing.T) {
	for _, script := range []string{"wwuw", "ww" + strings.Repeat("r", 2*longLooks)} {
		wantSilentAt(t, "ordinary", 3, script)
		wantSilentAt(t, "Long", len(script)+1, script)
		wantSilentAt(t, "Connect", len(script)+1, script)
	}
}

func TestGuard_SeveralOutages_OnlyChecksInARowCount(t *testing.T) {
	short := strings.Repeat("u", longLooks-1)
	for _, signOfLife := range []string{"w", "r", "n"} {
		survived := short + signOfLife + short + signOfLife
		wantSilentAt(t, "Long", len(survived)+longLooks, survived+strings.Repeat("u", 2*longLooks))
	}
}
