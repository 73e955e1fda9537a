package listen

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

// The containers of a pod share their network, and so the names of abstract sockets, but not their process IDs.
func TestHealthSocket_Name_IsThatOfTheNamespaceOfProcessIDs(t *testing.T) {
	namespace, err := os.Stat("/proc/self/ns/pid")
	if err != nil {
		t.Skipf("SKIPPED: it needs /proc: %v", err)
	}
	want := fmt.Sprint("-", namespace.Sys().(*syscall.Stat_t).Ino)
	if name, err := HealthSocket(); err != nil || !strings.HasSuffix(name, want) {
		t.Errorf("got %q, %v; want a name that ends with %s", name, err, want)
	}
}
