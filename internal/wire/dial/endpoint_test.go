package dial

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"reparto/internal/host/secure/securetest"
)

func TestFind_Variables_GiveMutualTLSAndTheCurrentToken(t *testing.T) {
	dir, ca := t.TempDir(), securetest.NewCA("ca")
	creds := credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{ca.Issue(securetest.Leaf{Name: "b", DNS: []string{"b.test"}}).TLS()},
		ClientCAs:    ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert,
	})
	server := grpc.NewServer(grpc.Creds(creds), grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		return status.Error(codes.Aborted, fmt.Sprint(metadata.ValueFromIncomingContext(s.Context(), "authorization")))
	}))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	cert, key := ca.Issue(securetest.Leaf{Name: "w", Client: true}).Write(dir, "w")
	for name, value := range map[string]string{
		"BALANCER": listener.Addr().String(), "TLS_CA": securetest.Write(dir, "ca", ca.PEM), "TLS_SERVER_NAME": "b.test",
		"TLS_CERT": cert, "TLS_KEY": key, "TOKEN": "unused", "TOKEN_FILE": securetest.Write(dir, "token", []byte("a")),
	} {
		t.Setenv("REPARTO_"+name, value)
	}
	e, err := Find("")
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(e.Target, append(Options(e.Credentials), e.Token)...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, content := range []string{"\uFEFFb\r\n", ""} {
		securetest.Write(dir, "token", []byte(content))
		err := conn.Invoke(t.Context(), "/a/b", &emptypb.Empty{}, &emptypb.Empty{})
		if status.Convert(err).Message() != "[Bearer b]" {
			t.Errorf("with %q: %v", content, err)
		}
	}
}

func TestFind_InvalidVariable_IsNamedUnlessThereIsAnAddress(t *testing.T) {
	empty := securetest.Write(t.TempDir(), "empty", nil)
	for name, value := range map[string]string{
		"BALANCER": "a:1,b:1", "TLS": "maybe", "INSECURE": "2", "TLS_CA": empty, "TLS_KEY": empty,
		"TOKEN": "a b", "TOKEN_FILE": empty,
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("REPARTO_"+name, value)
			if _, err := Find(""); !strings.Contains(fmt.Sprint(err), "REPARTO_"+name) {
				t.Errorf("got %v", err)
			}
			if e, err := Find(":1"); err != nil || e.Target != "localhost:1" {
				t.Errorf("with an address: %+v, %v", e, err)
			}
		})
	}
}
