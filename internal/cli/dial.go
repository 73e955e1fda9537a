package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"

	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"

	"reparto/internal/host/secure"
	"reparto/internal/wire/dial"
	"reparto/internal/wire/netaddr"
	"reparto/worker"
)

// DefaultBalancer and DefaultHTTP are the default addresses of the balancer, for gRPC and
// for HTTP.
const (
	DefaultBalancer = "localhost:9090"
	DefaultHTTP     = "localhost:8080"
)

// CheckTarget returns an error if target is not a valid address of a balancer. Valid are
// HOST:PORT and targets with a scheme that gRPC knows, such as unix:/run/reparto.sock or
// dns:///balancer.example:9090.
func CheckTarget(target string) error {
	if u, err := url.Parse(target); err == nil && resolver.Get(u.Scheme) != nil {
		if endpoint := strings.TrimPrefix(u.Path+u.Opaque, "/"); endpoint != "" {
			return nil
		}
	}
	if !isHostPort(target) {
		return fmt.Errorf("the balancer's address %q is not HOST:PORT; give one such as %s", target, likelyTarget(target))
	}
	return nil
}

func isHostPort(target string) bool {
	host, port, err := net.SplitHostPort(target)
	if err != nil || host == "" || port == "" || strings.ContainsAny(host, " /") {
		return false
	}
	number, err := net.LookupPort("tcp", port) // takes names too, as gRPC does
	return err == nil && number > 0
}

// likelyTarget returns the address that was probably meant by a wrong one, else
// DefaultBalancer.
func likelyTarget(wrong string) string {
	host, port, _ := net.SplitHostPort(DefaultBalancer)
	_, address, web := strings.Cut(wrong, "://")
	if !web {
		address = wrong
	}
	address = strings.TrimSuffix(address, "/")
	for _, likely := range []string{address, host + address, host + ":" + address, address + ":" + port} {
		if isHostPort(likely) {
			return likely
		}
	}
	return DefaultBalancer
}

// Peer holds the flags for the connection to a balancer: its address, how to verify it,
// and the credentials to send.
type Peer struct {
	// Target is the balancer's address.
	Target string
	// Insecure allows sending a token unencrypted.
	Insecure bool
	// Anonymous makes Dial ignore the token.
	Anonymous bool

	tls       secure.ClientOptions
	tokenFile string
	client    *secure.Client // set by Dial
	token     *token         // set by Dial; nil: no token
}

// AddFlags binds --balancer, --insecure, --token-file and the flags for TLS. There is
// no flag for the token itself, because other users of the machine can see a command
// line: it comes from the variable REPARTO_TOKEN or from a file.
func (p *Peer) AddFlags(f *pflag.FlagSet) {
	f.StringVarP(&p.Target, "balancer", "b", DefaultBalancer, "the balancer's `HOST:PORT`")
	p.addAccess(f)
}

// PeerArguments returns the flags of Peer.AddFlags that were set in f, as arguments for another command.
func PeerArguments(f *pflag.FlagSet) (arguments []string) {
	ofPeer := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(Peer).AddFlags(ofPeer)
	ofPeer.VisitAll(func(unset *pflag.Flag) {
		switch value := f.Lookup(unset.Name).Value.String(); {
		case value == unset.DefValue:
		case unset.NoOptDefVal == value:
			arguments = append(arguments, "--"+unset.Name)
		default:
			arguments = append(arguments, "--"+unset.Name, value)
		}
	})
	return arguments
}

// addAccess binds all flags except the address.
func (p *Peer) addAccess(f *pflag.FlagSet) {
	p.tls.AddFlags(f)
	f.StringVar(&p.tokenFile, "token-file", "", "send the token in this `FILE` with each call; read again when it changes (or set $"+TokenVariable+")")
	f.BoolVar(&p.Insecure, "insecure", false, "allow tokens and payloads to cross the network unencrypted")
}

// Check returns an error if the balancer's address is invalid. It names the flag to
// change. It replaces a URL in Target with its host and port; https:// turns TLS on.
func (p *Peer) Check() error {
	target, transport, err := netaddr.Target(p.Target)
	if err == nil {
		err = CheckTarget(target)
	}
	if err == nil && transport == netaddr.Plaintext && p.tls.Enabled() {
		err = fmt.Errorf("the scheme of %.100q means no TLS, but a flag for TLS is set; give %.100s", p.Target, target)
	}
	if err != nil {
		return fmt.Errorf("--balancer: %w", err)
	}
	p.Target, p.tls.TLS = target, p.tls.TLS || transport == netaddr.TLS
	return nil
}

// Dial returns a connection to the balancer, which the caller closes. The connection is
// established on first use. Dial blocks only to read a file that is a pipe, until ctx
// ends. log receives changes of the files; it may be nil. The options in more override
// the default ones. Errors carry their exit code.
func (p *Peer) Dial(ctx context.Context, log *slog.Logger, more ...grpc.DialOption) (*grpc.ClientConn, error) {
	if err := p.Check(); err != nil {
		return nil, Exit(Usage, err)
	}
	if err := p.read(ctx, log); err != nil {
		return nil, Exit(Usage, err)
	}
	options := worker.DialOptions(p.client.Credentials())
	if t := p.token; t != nil {
		t.secure = p.tls.Enabled()
		if !t.secure && !p.Insecure && !dial.Loopback(p.Target) {
			return nil, Usagef("a token is set (by %s), and would pass in the clear to %s, where others can read it: give --tls or --tls-ca FILE, or allow it with --insecure", t.from, p.Target)
		}
		options = append(options, grpc.WithPerRPCCredentials(t))
	}
	conn, err := grpc.NewClient(p.Target, append(options, more...)...)
	if err != nil {
		return nil, Usagef("the balancer's address %q: %w", p.Target, err)
	}
	return conn, nil
}

// read reads the files, but only once: a pipe can't be read a second time.
func (p *Peer) read(ctx context.Context, log *slog.Logger) error {
	if p.client != nil {
		return nil
	}
	client, err := secure.OpenClient(ctx, p.tls, log)
	if err != nil {
		return err
	}
	if !p.Anonymous {
		p.token, err = openToken(ctx, p.tokenFile, os.Getenv(TokenVariable), log)
	}
	if err == nil {
		p.client = client
	}
	return err
}

// HTTPClient returns the client for large payloads. Call it after Dial.
func (p *Peer) HTTPClient() *http.Client { return p.client.HTTP() }

// Refused returns why the TLS handshake with the balancer can't succeed, with its exit
// code. It returns nil while a retry may succeed.
func (p *Peer) Refused() error {
	if r := p.client.Refused(); r != nil {
		return Exit(NoConnection, r)
	}
	return nil
}

// Guard calls run with a context that ends when ctx ends, or when TLS with the balancer
// turns out to be impossible. In that case Guard returns the reason, joined with run's
// error. After any successful handshake, a failed one no longer ends the context. conn
// is the result of Dial.
func (p *Peer) Guard(ctx context.Context, conn *grpc.ClientConn, run func(ctx context.Context) error) error {
	guarded, end := context.WithCancel(ctx)
	defer end()
	var refused error
	var watching sync.WaitGroup
	watching.Go(func() {
		for {
			state := conn.GetState() // TransientFailure: each of the balancer's addresses has been tried
			if state == connectivity.TransientFailure {
				if refused = p.Refused(); refused != nil {
					end()
					return
				}
			}
			if !conn.WaitForStateChange(guarded, state) {
				return
			}
		}
	})
	err := run(guarded)
	end()
	watching.Wait()
	if refused != nil {
		return errors.Join(refused, err)
	}
	return err
}
