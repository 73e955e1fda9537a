package secure

import (
	"os"
	"path/filepath"
	"testing"
	"unicode/utf16"

	"reparto/internal/host/secure/securetest"
	"reparto/internal/host/smallfile"
)

func TestReadPool_SavedOnWindows_HasEveryCertificate(t *testing.T) {
	one := "\uFEFF" + string(securetest.NewCA("a").PEM)
	var wide []byte
	for _, u := range utf16.Encode([]rune(one + one)) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	for name, saved := range map[string][]byte{"UTF-8": []byte(one + one), "UTF-16": wide} {
		path := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(path, saved, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, n, err := readPool(smallfile.ReadAgain, path); n != 2 || err != nil {
			t.Errorf("%s: %d certificates, %v; want 2", name, n, err)
		}
	}
}
