// Package names checks and shortens the names and texts that a worker sends.
package names

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"reparto/internal/text/clip"
)

// The contract's rules for names.
const (
	MaxLen           = 128
	FunctionSpecials = "._/-"
	WorkerIDSpecials = "._:@-"
)

const (
	maxLabels     = 64
	maxLabelBytes = 16 << 10
)

// Check returns an error unless s has 1 to MaxLen letters, digits and specials.
func Check(what, s, specials string) error {
	if s == "" || len(s) > MaxLen {
		return fmt.Errorf("%s %q has %d characters: give 1 to %d", what, clip.Head(s, MaxLen), len(s), MaxLen)
	}
	if i := strings.IndexFunc(s, func(c rune) bool { return !nameRune(c, specials) }); i >= 0 {
		c, _ := utf8.DecodeRuneInString(s[i:])
		valid := strings.Map(func(c rune) rune {
			if nameRune(c, specials) {
				return c
			}
			return '.'
		}, strings.TrimLeft(s, "_"))
		return fmt.Errorf("%s %q has %q in it: letters, digits and %s are allowed, as in %q", what, s, c, specials, valid)
	}
	return nil
}

func nameRune(c rune, specials string) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune(specials, c)
}

// CheckLabels returns an error if the balancer would refuse the labels.
func CheckLabels(labels map[string]string) error {
	if len(labels) > maxLabels {
		return fmt.Errorf("Options.Labels has %d entries: at most %d are allowed", len(labels), maxLabels)
	}
	size := 0
	for k, v := range labels {
		if k == "" || !utf8.ValidString(k) || !utf8.ValidString(v) {
			return fmt.Errorf("Options.Labels: the entry %q=%q needs a key, and both must be UTF-8", k, v)
		}
		size += len(k) + len(v)
	}
	if size > maxLabelBytes {
		return fmt.Errorf("Options.Labels has %d bytes: at most %d are allowed", size, maxLabelBytes)
	}
	return nil
}

// RandomID returns the host's name, for people to recognize, with a random part that
// makes it unique.
func RandomID() string {
	host, err := os.Hostname()
	if err != nil {
		host = ""
	}
	return idFor(host)
}

func idFor(host string) string {
	host = strings.Map(func(c rune) rune {
		if nameRune(c, WorkerIDSpecials) {
			return c
		}
		return -1
	}, host)
	if host == "" {
		host = "worker"
	}
	var random [4]byte
	rand.Read(random[:]) // never fails
	return clip.Head(host, MaxLen-9) + "-" + hex.EncodeToString(random[:])
}
