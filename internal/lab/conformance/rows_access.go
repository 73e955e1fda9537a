package conformance

import (
	"crypto/tls"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"

	"reparto/gen/reason"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/lab/conformance/script"
)

var accessRows = []Row{
	{"token/refreshed-on-redial", "A worker sends its current token each time it connects.", must, func(x *scene) {
		renewWorkerToken(x, func(*session) { x.cut() })
	}},
	{"token/expires-in-session", "If UNAUTHENTICATED ends an accepted session, the worker connects with its current token and keeps its tasks.", must, func(x *scene) {
		renewWorkerToken(x, func(s *session) { s.end(x.refusal(codes.Unauthenticated, reason.TokenExpired)) })
	}},
	{"token/wrong-for-a-moment", "If the balancer refuses the token of a worker that it has accepted before, the worker tries again and keeps its tasks.", must, func(x *scene) {
		header := x.setToken("complete")
		s := x.worker(script.Worker{})
		t := s.running(hang)
		x.setToken("compl")
		x.cut()
		for _, why := range []reason.Reason{reason.BadToken, reason.BadToken, reason.TokenExpired} {
			x.registration().end(x.refusal(codes.Unauthenticated, why))
		}
		s = x.registration()
		x.setToken("complete")
		s.end(x.refusal(codes.Unauthenticated, reason.BadToken))
		s = x.registration()
		equal(x, "authorization", s.authorization, header)
		s.accept().finish(t)
	}},
	{"token/expires-in-client-stream", "If UNAUTHENTICATED ends an open stream, the client submits idempotent tasks again with its current token.", must, func(x *scene) {
		header := x.setToken("old")
		s := x.client()
		equal(x, "authorization", s.authorization, header)
		c := x.call("submit", "", script.Call{Idempotent: true})
		s.task(c)
		header = x.setToken("renewed")
		s.end(x.refusal(codes.Unauthenticated, reason.TokenExpired))
		s = x.submissions().accept()
		equal(x, "authorization", s.authorization, header)
		s.complete(c)
		x.call("enqueue", "", script.Call{})
		equal(x, "authorization of Enqueue", next(x, "Enqueue", &x.balancer.enqueues).authorization, header)
	}},
	{"token/expires-in-wait", "After TOKEN_EXPIRED a wait continues with the current token. If that is refused too, the wait fails.", must, func(x *scene) {
		expired := x.refusal(codes.Unauthenticated, reason.TokenExpired)
		x.setToken("old")
		x.connect()
		c, call := x.call("wait", "a", script.Call{}), x.waitCall("a")
		header := x.setToken("renewed")
		call.end(expired)
		call = x.waitCall("a")
		equal(x, "authorization", call.authorization, header)
		call.end(expired)
		x.refused(c, codes.Unauthenticated, reason.TokenExpired)
	}},
	{"tls/worker", "A worker connects with a private CA and a client certificate.", must, func(x *scene) {
		ca := securetest.NewCA("exam")
		x.useTLS(ca, ca.Issue(securetest.Leaf{Name: "balancer"}))
		x.worker(script.Worker{}).probe()
	}},
	{"tls/client", "A client connects with a private CA and a client certificate.", must, func(x *scene) {
		ca := securetest.NewCA("exam")
		x.useTLS(ca, ca.Issue(securetest.Leaf{Name: "balancer"}))
		x.client()
	}},
	{"tls/untrusted-balancer", "A worker does not register with a balancer whose certificate is from another CA.", must, func(x *scene) {
		x.useTLS(securetest.NewCA("exam"), securetest.NewCA("other").Issue(securetest.Leaf{Name: "balancer"}))
		wantNoRegistration(x)
	}},
	{"tls/wrong-name", "A worker does not register with a balancer whose certificate is for another host.", must, func(x *scene) {
		ca := securetest.NewCA("exam")
		x.useTLS(ca, ca.Issue(securetest.Leaf{Name: "balancer", DNS: []string{"other.example"}}))
		wantNoRegistration(x)
	}},
}

func wantNoRegistration(x *scene) {
	x.driver.mayExit = true
	x.start(script.Worker{})
	b := &x.balancer
	x.until("a second connection, or the worker's exit", func() bool {
		return len(b.workers) > 0 || len(b.conns) > 1 || len(b.conns) == 1 && x.driver.exit != nil
	})
	equal(x, "streams", len(b.workers), 0)
}

func renewWorkerToken(x *scene, end func(*session)) {
	header := x.setToken("old")
	s := x.worker(script.Worker{})
	equal(x, "authorization", s.authorization, header)
	t := s.running(hang)
	header = x.setToken("renewed")
	end(s)
	s = x.registration()
	equal(x, "authorization", s.authorization, header)
	s.accept().finish(t)
}

// setToken replaces the token file, and returns the header that the SDK must send.
func (x *scene) setToken(token string) string {
	x.connection.TokenFile = securetest.Write(x.dir, "token", []byte(token+"\n"))
	return "Bearer " + token
}

// useTLS makes the SDK trust ca, and the balancer demand a client certificate from it.
func (x *scene) useTLS(ca *securetest.CA, server *securetest.Pair) {
	c := &x.connection
	c.CAFile = securetest.Write(x.dir, "ca.pem", ca.PEM)
	c.CertFile, c.KeyFile = ca.Issue(securetest.Leaf{Name: "sdk", Client: true}).Write(x.dir, "sdk")
	x.balancer.options = append(x.balancer.options, grpc.Creds(credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{server.TLS()}, ClientCAs: ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert,
	})))
}
