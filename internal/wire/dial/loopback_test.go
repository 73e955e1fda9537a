package dial

import "testing"

func TestLoopback_EachScheme_DetectsLoopback(t *testing.T) {
	for target, want := range map[string]bool{
		"localhost:1": true, "LOCALHOST:1": true, "127.0.0.1:1": true, "127.9.9.9:1": true, "[::1]:1": true, "unix:/run/x": true, "unix:///run/x": true,
		"unix-abstract:x": true, "dns:localhost:1": true, "dns:///localhost:1": true, "dns://8.8.8.8/127.0.0.1:1": true, "passthrough:///[::1]:1": true,
		"10.0.0.1:1": false, "0.0.0.0:1": false, "balancer:1": false, "localhost.example:1": false, "dns:///balancer:1": false,
		"dns://localhost/balancer:1": false, "xds:///localhost:1": false, "": false, "passthrough:///10.0.0.1:1": false,
	} {
		if got := Loopback(target); got != want {
			t.Errorf("%q: %v", target, got)
		}
	}
}
