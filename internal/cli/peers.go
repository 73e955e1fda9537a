package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"reparto/internal/wire/netaddr"
)

// Peers are the balancers that a command serves at the same time. They share all
// settings except the address.
type Peers struct {
	Peer // without a Target
	// Targets are the balancers' addresses.
	Targets []string
}

// AddFlags binds the same flags as Peer.AddFlags, but --balancer may be repeated.
func (p *Peers) AddFlags(f *pflag.FlagSet) {
	f.StringSliceVarP(&p.Targets, "balancer", "b", []string{DefaultBalancer}, "the balancer's `HOST:PORT`; may be repeated, to serve several balancers")
	p.addAccess(f)
}

// Check returns an error if the addresses are invalid. It names the flag to change.
func (p *Peers) Check() error {
	if len(p.Targets) == 0 {
		return fmt.Errorf("--balancer: no address is given; give one such as %s", DefaultBalancer)
	}
	var seen []string
	for _, one := range p.Each() {
		if err := one.Check(); err != nil {
			return err
		}
		if slices.Contains(seen, netaddr.HostPort(one.Target)) {
			return fmt.Errorf("--balancer: %s is given twice; give each balancer once", one.Target)
		}
		seen = append(seen, netaddr.HostPort(one.Target))
	}
	return nil
}

// Each returns one Peer for each balancer. Each is dialled separately.
func (p *Peers) Each() []*Peer {
	var each []*Peer
	for _, target := range p.Targets {
		one := p.Peer
		one.Target = target
		each = append(each, &one)
	}
	return each
}
