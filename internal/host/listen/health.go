package listen

import (
	"fmt"
	"os"
	"strings"
)

// HealthSocket returns the name of the abstract Unix socket at which a balancer answers health checks from its own
// container. Such a socket needs no writable directory. It is shared by all containers of one network, so its name
// includes the namespace of process IDs. HealthSocket fails on other systems than Linux.
func HealthSocket() (string, error) {
	namespace, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return "", fmt.Errorf("a health socket needs Linux and its /proc: %w", err)
	}
	return "@reparto-health-" + strings.Trim(namespace, "pid:[]"), nil
}
